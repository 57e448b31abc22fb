import ArgumentParser
import Configuration
import Daemon
import LinuxIO
import MeshBase
import ProcessSupport
import Runtime
import Tunnel

/// Runs entirely on the main thread, where the tunnel waits for its signals.
struct TunnelCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tunnel",
        abstract: "Run a plain WireGuard tunnel from a standard configuration file (beta).",
        discussion: """
            Accepts wg-quick(8) files, including default routes, DNS, Table, and the PreUp, \
            PostUp, PreDown and PostDown hooks. The hooks run as root, so use only files that you \
            trust.

            Example:

              edgevpn-swift tunnel --config /etc/wireguard/wg0.conf
            """)

    @Option(
        help: ArgumentHelp("Read the WireGuard configuration from this file.", valueName: "file"))
    var config: String

    @Option(help: ArgumentHelp("Create an interface with this name.", valueName: "name"))
    var interface = TunnelRuntime.defaultInterfaceName

    @Option(
        help: ArgumentHelp(
            "Set the number of packet threads; 0 selects it automatically.", valueName: "count"))
    var shards = "0"

    @Option(
        help: ArgumentHelp(
            "Select the packet encryption library: \(cipherLibraryChoices). With auto, the "
                + "fastest available library is used.", valueName: "library"))
    var packetCipher = "auto"

    func run() throws {
        guard let shards = shardCount(shards) else {
            throw CommandFailure.usageError(
                "--shards", "\(self.shards) is not a valid number of packet threads",
                fix: "use a number from 0 (automatic) to \(shardLimit)")
        }
        guard let library = cipherLibrary(packetCipher.lowercased()) else {
            throw CommandFailure.usageError(
                "--packet-cipher", "\(packetCipher) is not a supported encryption library",
                fix: "use \(cipherLibraryChoices)")
        }
        let bytes = try readFile(
            config, limit: TunnelConfiguration.sizeLimit + 1, option: "--config")
        let configuration: TunnelConfiguration
        do throws(ConfigErrors) {
            configuration = try TunnelConfiguration(parsing: bytes, path: config)
        } catch {
            throw CommandFailure.invalid(error.problems)
        }
        try choosePacketCiphers(library)
        let manager = ServiceNotification(
            socket: ProcessInput.current.environment["NOTIFY_SOCKET"])
        do throws(TunnelError) {
            try TunnelRuntime.run(
                configuration: configuration, interfaceName: interface, shards: shards
            ) {
                ProcessLog.print($0.isProblem ? .warning : .info, "\($0)")
                if case .listening = $0 { manager?.ready() }
            }
        } catch {
            switch error {
            case .badInterfaceName:
                throw CommandFailure.usageError("--interface", "\(error)", fix: error.fix)
            case .badPeerKey, .noPrivateKey:
                throw CommandFailure.usageError(config, "\(error)", fix: error.fix)
            case .notRoot, .noTunDevice, .interfaceTaken, .portTaken, .noProgram, .commandFailed,
                .system, .netlink, .missingCapability, .host, .resolver:
                throw CommandFailure.operating("\(error)", fix: error.fix)
            }
        }
    }
}
