import Cryptography
import Glibc
import MeshBase
import ProcessSupport

/// A command without the options that select meshes, give consent or choose the output format. What
/// remains identifies a change.
package struct MeshCommandLine: Sendable {
    private var words: [String] = []
    /// From `--` on.
    private let operands: [String]
    /// The flags that were removed, such as `--yes`.
    package private(set) var flags: [String] = []
    /// Options that the command needs, but that do not identify the change.
    package var implied: [String] = []

    package init(_ arguments: [String]) {
        var rest = arguments.prefix { $0 != "--" }
        operands = Array(arguments.dropFirst(rest.count))
        while let word = rest.popFirst() {
            if ["--mesh", "--mesh-timeout"].contains(word.prefix { $0 != "=" }) {
                if !word.contains("=") { rest = rest.dropFirst() }
            } else if ["--yes", "--force", "--dry-run", "--json"].contains(word) {
                flags.append(word)
            } else if word == "--keep", rest.first == "all" {
                // Scripts give their consent this way, so it does not make another change.
                implied += [word, rest.removeFirst()]
            } else {
                words.append(word)
            }
        }
    }

    package func arguments(adding flags: [String]) -> [String] {
        words + implied + flags + operands
    }

    package var text: String { (words + operands).map(\.shellWord).joined(separator: " ") }

    /// Covers the files among the arguments, so that an edited policy is a new change.
    package var digest: String {
        let files = (words + operands).filter { fileType($0) == S_IFREG }
            .compactMap { try? readFile($0, limit: 1 << 20) }
        return sha256(Array(MeshRecord.canonical(text).utf8) + files.joined()).bytes.hex
    }

    /// Rejects input that only the first mesh could read.
    package func requireRepeatable() throws(CommandFailure) {
        for word in words + operands {
            let path = word.split(separator: "=").last.map(String.init) ?? word
            guard path == "-" || path == "/dev/stdin" || fileType(path) == S_IFIFO else { continue }
            throw .usageError(
                "--mesh", "a command for several meshes cannot read a pipe",
                fix: "save the input in a file")
        }
    }

    private func fileType(_ path: String) -> mode_t? {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_mode & S_IFMT : nil
    }
}
