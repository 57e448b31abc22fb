import ClusterHost
import Configuration
import Glibc
import MeshBase
import ProcessSupport
import YAML

/// Passes a cloud-config's proxy variables from the Kairos provider to the service. They are not
/// options, because commands print options.
package struct HTTPProxyFile {
    private let path: String

    package init(nextTo configFile: String) {
        path = configFile + ".http-proxy"
    }

    /// Writes the file for its owner only, or removes it if there are no variables.
    ///
    /// - Returns: whether anything changed.
    package func store(_ variables: [String: RedactedText]) throws(HostFailure) -> Bool {
        guard !variables.isEmpty else { return unlink(path) == 0 }
        let lines = variables.map { "\($0.key): \($0.value.text.yamlQuoted)\n" }
        return try updateFile(path, Array(lines.sorted().joined().utf8))
    }

    func load() throws(CommandFailure) -> [String: RedactedText] {
        guard let text = fileText(path, limit: 65_536) else { return [:] }
        do throws(ConfigError) {
            return try readYAMLEntries(text, file: path).reduce(into: [:]) { variables, entry in
                guard case .text(let value) = entry.value.content else { return }
                variables[entry.key] = RedactedText(value)
            }
        } catch {
            throw .invalid([error])
        }
    }
}
