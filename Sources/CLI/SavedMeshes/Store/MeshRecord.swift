/// What the commands remember about a saved mesh, in `record.json`.
package struct MeshRecord: Codable, Hashable, Sendable {
    /// Whether the mesh has ever accepted this machine.
    var hasJoined: Bool = false
    package var lastReachedUnixSeconds: Int64?
    /// The commands that the operator has approved and the mesh has not confirmed, oldest first.
    package var outstanding: [String] = []
    /// The digests of the latest changes that were submitted, oldest first.
    package private(set) var submitted: [String] = []

    /// An older change is planned like a new one.
    private static let submittedLimit: Int = 64

    package init() {}

    package mutating func approve(_ command: String) {
        finish(command)
        outstanding.append(command)
    }

    package mutating func finish(_ command: String) {
        outstanding.removeAll { Self.canonical($0) == Self.canonical(command) }
    }

    package func isOutstanding(_ command: String) -> Bool {
        outstanding.map(Self.canonical).contains(Self.canonical(command))
    }

    /// The same for any order of the options.
    static func canonical(_ command: String) -> String {
        command.split(separator: " --").sorted().joined(separator: "\n")
    }

    package mutating func setSubmitted(_ isSubmitted: Bool, digest: String) {
        submitted.removeAll { $0 == digest }
        if isSubmitted { submitted = (submitted + [digest]).suffix(Self.submittedLimit) }
    }

    /// Whether the mesh has confirmed the change, and no later one may have undone it.
    package func hasFinished(_ command: String, digest: String) -> Bool {
        submitted.last == digest && !isOutstanding(command)
    }
}
