import ArgumentParser
import Configuration
import LinuxIO
import Runtime

/// Runs on the main thread from start to end: the tunnel waits for its signals on that thread.
struct TunnelCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tunnel",
        abstract: "Run a plain WireGuard tunnel from a standard configuration file.",
        discussion: """
            Takes what wg-quick(8) takes: default routes, DNS, Table, PreUp to PostDown. The file's \
            lines for a shell run as root, so be sure whose file it is.
            """)

    @Option(name: .long, help: ArgumentHelp("The configuration file.", valueName: "file"))
    var config: String

    @Option(name: .long, help: ArgumentHelp("The interface to make.", valueName: "name"))
    var interface = TunnelRuntime.usualInterfaceName

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Packet threads. Default 0: as many as suit this machine.", valueName: "count"))
    var shards = "0"

    @Option(
        name: .long,
        help: ArgumentHelp(
            "The library that encrypts packets: \(cipherLibraryWords). Default auto: the fastest "
                + "here.", valueName: "library"))
    var packetCipher = "auto"

    func run() throws {
        guard let shards = shardCount(shards) else {
            throw CommandFailure.mistake(
                "--shards", "\(self.shards) is no number of packet threads",
                fix: "give 0 (automatic) to \(shardLimit)")
        }
        guard let library = cipherLibrary(packetCipher) else {
            throw CommandFailure.mistake(
                "--packet-cipher", "\(packetCipher) is no library that encrypts packets",
                fix: "give \(cipherLibraryWords)")
        }
        let bytes: [UInt8]
        do throws(ReadFailure) {
            bytes = try readFile(config, limit: TunnelConfiguration.sizeLimit + 1)
        } catch {
            throw CommandFailure.mistake(
                "--config", "\(config) cannot be read: \(error.reason)",
                fix: "name a readable file")
        }
        let configuration: TunnelConfiguration
        do throws(ConfigProblems) {
            configuration = try TunnelConfiguration(parsing: bytes, path: config)
        } catch {
            throw CommandFailure.mistakes(error.problems)
        }
        try choosePacketCiphers(library)
        let manager = ServiceNotification(
            socket: ProcessInput.current.environment["NOTIFY_SOCKET"])
        do throws(TunnelProblem) {
            try TunnelRuntime.run(
                configuration: configuration, interfaceName: interface, shards: shards
            ) {
                printError("\($0)")
                if case .listening = $0 { manager?.ready() }
            }
        } catch {
            switch error {
            case .badInterfaceName:
                throw CommandFailure.mistake("--interface", "\(error)", fix: error.fix)
            case .badPeerKey, .noPrivateKey:
                throw CommandFailure.mistake(config, "\(error)", fix: error.fix)
            case .notRoot, .noTunDevice, .interfaceTaken, .portTaken, .noProgram, .commandFailed,
                .system, .netlink, .missingCapability, .host, .resolver:
                throw CommandFailure.operating("\(error)", fix: error.fix)
            }
        }
    }
}
