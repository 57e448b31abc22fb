import Foundation

/// The command-line options of a benchmark.
struct Options {
    private var values = ["--binary": ".build/release/edgevpn-swift"]
    private var flags: Set<String> = []

    /// - Parameters:
    ///   - defaults: options other than `--binary` that take a value; empty means unset.
    ///   - known: options that take no value.
    init(_ arguments: [String], defaults: [String: String], flags known: Set<String> = []) throws {
        values.merge(defaults) { $1 }
        var words = arguments[...]
        while let word = words.popFirst() {
            if known.contains(word) {
                flags.insert(word)
            } else if values[word] != nil {
                guard let value = words.popFirst() else { throw Failure("\(word) takes a value") }
                values[word] = value
            } else {
                let all = known.union(values.keys).sorted().joined(separator: ", ")
                throw Failure("unknown option \(word); there are \(all)")
            }
        }
    }

    subscript(name: String) -> String { values[name] ?? "" }

    func has(_ name: String) -> Bool { flags.contains(name) || !self[name].isEmpty }

    func count(_ name: String) throws -> Int {
        guard let number = Int(self[name]), number > 0 else {
            throw Failure("\(name) takes a positive number")
        }
        return number
    }
}

/// Checks the prerequisites, and makes a signal stop the run at its next step so that it cleans up.
func prepareRun(needing tools: [String]) throws {
    guard getuid() == 0 else { throw Failure("namespaces need root") }
    for tool in tools where !isInstalled(tool) { throw Failure("\(tool) is not installed") }
    for number in [SIGINT, SIGTERM] { signal(number) { _ in isInterrupted = true } }
}
