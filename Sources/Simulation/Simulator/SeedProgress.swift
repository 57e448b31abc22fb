/// The progress of a long seed run, as lines of text that a later run can resume from.
///
///     KIND FIRST COUNT EVENTS DECIDED WHOLE VIOLATIONS [SEED...]
///
/// Each line is one finished batch and ends with the seeds that failed. For `crowds`, WHOLE counts
/// the runs in which two groups that could not know of each other both bootstrapped.
package struct SeedProgress: Hashable, Sendable {
    package let kind: SimulationKind
    package private(set) var next: UInt64
    package private(set) var count: UInt64 = 0
    package private(set) var events: UInt64 = 0
    package private(set) var decided: UInt64 = 0
    package private(set) var whole: UInt64 = 0
    package private(set) var broken: [UInt64] = []

    package init(kind: SimulationKind, first: UInt64) {
        self.kind = kind
        next = first
    }

    /// Resumes from the text of an earlier run. Returns `nil` if a line does not match this run. A
    /// truncated last line is ignored, and its batch runs again.
    package init?(kind: SimulationKind, first: UInt64, text: String) {
        self.init(kind: kind, first: first)
        for line in text.split(separator: "\n", omittingEmptySubsequences: false).dropLast() {
            let words = line.split(separator: " ")
            let numbers = words.dropFirst().compactMap { UInt64($0) }
            guard words.count >= 7, words[0] == kind.rawValue, numbers.count == words.count - 1,
                numbers[0] == next, numbers[5] == UInt64(numbers.count - 6)
            else { return nil }
            add(line: numbers)
        }
    }

    /// Adds a batch that started at ``next``, and returns its line.
    package mutating func add(_ outcomes: [SimulationOutcome]) -> String {
        let broken = outcomes.filter { $0.violation != nil }.map(\.seed)
        let numbers = [
            next, UInt64(outcomes.count), UInt64(outcomes.reduce(0) { $0 + $1.events }),
            UInt64(outcomes.count { $0.isDecided }),
            UInt64(outcomes.count { kind == .crowds ? $0.separateBootstraps != nil : $0.isWhole }),
            UInt64(broken.count),
        ]
        add(line: numbers + broken)
        return ([kind.rawValue] + (numbers + broken).map(String.init)).joined(separator: " ")
    }

    private mutating func add(line numbers: [UInt64]) {
        next += numbers[1]
        count += numbers[1]
        events += numbers[2]
        decided += numbers[3]
        whole += numbers[4]
        broken += numbers[6...]
    }
}
