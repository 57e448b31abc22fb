import ArgumentParser
import Configuration
import Daemon
import Glibc
import LinuxIO
import MeshBase
import MeshNode
import NetAddress
import Operations
import Pairing
import ProcessSupport

/// The member's side of pairing.
struct PairAcceptCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "accept",
        abstract: "Send the token to the new machine that shows a pairing code.",
        discussion: """
            With a short code, both machines show four words, and you confirm that they match. \
            Without a terminal, enter the four words that the new machine shows. The long code \
            in the QR code identifies the new machine's key, so it needs no confirmation.
            """)

    @Argument(help: "The short code, or the long code from the new machine's QR code.")
    var code: String

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Send the token in this file. (default: EDGEVPN_TOKEN, then \(InstalledService.tokenFile))",
            valueName: "file"))
    var tokenFile: String?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Send the mesh-wide options in this file. (default: \(InstalledService.configFile), if it "
                + "exists)",
            valueName: "file"))
    var config: String?

    @Flag(
        name: .long,
        help: ArgumentHelp(
            "Send the token that `token grow` prints, for machines that join later and never "
                + "vote."))
    var grow = false

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Contact the new machine at this address, on networks without multicast.",
            valueName: "host[:port]"))
    var address: String?

    @OptionGroup var node: APIOptions

    func run() async throws {
        let code: PairingCode
        do throws(PairingCodeError) {
            code = try PairingCode(parsing: self.code)
        } catch {
            throw CommandFailure.usageError(
                "CODE", "\(error)", fix: "copy the code that the new machine shows")
        }
        var token = try readToken()
        if grow { token = token.grown() }
        var package = PairingPackage(token: Array(token.text.utf8), options: try options())
        // Without a local node, the new machine uses ordinary discovery.
        if let port = try? await node.client(timeout: .seconds(2)).ask(ShowStatus()).node.port {
            package.options.append(.init(name: PairedFiles.portName, values: ["\(port)"]))
        }
        guard
            let configurator = Configurator(
                code: code, host: kernelHostname(), mesh: token.name, package: package)
        else {
            throw CommandFailure.operating(
                "the token and options are too large to send", fix: "shorten the options")
        }
        var dialogue = PairAcceptDialogue(
            configurator: configurator, network: try openNetwork(), mesh: token.name,
            destinations: try destinations())
        say("looking for the machine that shows \(code.short)")
        try dialogue.run()
    }

    private func readToken() throws(CommandFailure) -> NetworkToken {
        let given = ProcessInput.current.environment["EDGEVPN_TOKEN"] ?? ""
        if tokenFile == nil, !given.isEmpty { return try parseToken(given, path: "EDGEVPN_TOKEN") }
        return try parseToken(inFile: tokenFile ?? InstalledService.tokenFile, path: "--token-file")
    }

    /// Returns the mesh-wide options from the configuration files and the values of `set`.
    private func options() throws(CommandFailure) -> [PairingPackage.Option] {
        let all = try SettingsLoader.sharedOptions(configFile: config)
        return NodeOption.allCases.compactMap { option in
            all[option].map { PairingPackage.Option(name: option.rawValue, values: $0) }
        }
    }

    private func openNetwork() throws(CommandFailure) -> PairingNetwork {
        do throws(SystemCallError) {
            return try PairingNetwork(port: 0)
        } catch {
            throw .operating("\(error)", fix: "pairing requires a network connection")
        }
    }

    /// An empty result means multicast on the local networks.
    private func destinations() throws(CommandFailure) -> [SocketAddress] {
        guard let address else { return [] }
        let place = splitHostPort(address) ?? (address, PairingNetwork.port)
        let found =
            SocketAddress(address).map { [$0] }
            ?? HostResolver.addresses(of: place.host, port: place.port)
        guard !found.isEmpty else {
            throw .usageError(
                "--address", "\(address) is not an IP address or a resolvable hostname",
                fix: "use ADDRESS or ADDRESS:PORT")
        }
        return found
    }
}
