import Configuration
import Daemon
import Logging
import MeshBase
import MeshNode
import ProcessSupport

extension Mesh {
    /// The settings of a node. No environment variable or configuration file is read.
    public struct Options: Sendable {
        /// The directory that holds the node's identity. It is created if it does not exist.
        public var stateDirectory: String
        /// The node's name in the mesh: a DNS label. `nil` uses the machine's hostname.
        public var hostname: String?
        /// Members to contact directly, as `HOST:PORT`.
        public var peers: [String] = []
        /// The UDP port. `nil` selects a random port, which is reused after a restart.
        public var port: UInt16?
        /// Whether to look for members on the LAN and in the token's DHT, and to request a port
        /// mapping from the router. If `false`, the node starts from ``peers``, the peers in the
        /// token and the members that it remembers.
        public var usesDiscovery: Bool = true
        /// Receives the node's log lines, on any thread. It must not block. `nil` discards them.
        public var log: (@Sendable (String) -> Void)?
        private let token: RedactedText

        /// - Parameters:
        ///   - token: the text that `edgevpn-swift token new` printed. It is a secret.
        ///   - stateDirectory: see ``stateDirectory``.
        public init(token: String, stateDirectory: String) {
            self.token = RedactedText(token)
            self.stateDirectory = stateDirectory
        }
    }
}

extension Mesh.Options {
    /// Validates the options with the rules of `up`.
    func resolve() throws(MeshError) -> (DaemonOptions, NetworkToken) {
        guard !stateDirectory.isEmpty, !stateDirectory.contains("\0") else {
            throw MeshError(
                .invalidArgument, "stateDirectory is not a path",
                fix: "specify a directory that only this application uses")
        }
        let flags: [NodeOption: [String]] = [
            .hostname: hostname.map { [$0] } ?? [], .peer: peers,
            .listen: port.map { ["\($0)"] } ?? [],
        ]
        var config: DaemonOptions
        do throws(ConfigErrors) {
            config = try DaemonOptions.resolve(
                ConfigSources(flags: flags), machineHostname: machineHostname(), datastores: [])
        } catch {
            throw MeshError(
                .invalidArgument, error.problems.map(\.message).joined(separator: "; "),
                fix: error.problems.map(\.fix).joined(separator: "; "))
        }
        config.stateDirectory = stateDirectory
        config.interfaceName = nil
        config.api = nil
        config.dns = .off
        config.dnsIntegration = .off
        config.relay = .off
        if !usesDiscovery {
            config.usesLocalDiscovery = false
            config.dhtMode = .off
            config.mapsPorts = false
        }
        do throws(TokenProblem) {
            return (config, try NetworkToken(anyFormat: token.text))
        } catch {
            throw MeshError(
                .invalidArgument, "\(error)",
                fix: "pass the whole line that `edgevpn-swift token new` printed")
        }
    }

    var logger: Logger {
        let handler = LineLogHandler { [log] level, text in log?("\(level): \(text)".printable) }
        return Logger(label: "edgevpn") { _ in handler }
    }
}
