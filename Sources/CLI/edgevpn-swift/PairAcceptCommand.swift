import ArgumentParser
import Enrollment
import Operations
import ProcessSupport

/// The member's side of pairing.
struct PairAcceptCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "accept",
        abstract: "Send the token to the new machine that shows a pairing code (beta).",
        discussion: """
            With a short code, both machines show four words, and you confirm that they match. \
            Without a terminal, enter the four words that the new machine shows. The long code \
            in the QR code identifies the new machine's key, so it needs no confirmation.

            If the token is closed, the command sends a new invitation, which requires the admin key.
            """)

    @Argument(help: "The short code, or the long code from the new machine's QR code.")
    var code: String

    @Option(
        help: ArgumentHelp(
            "Send the token in this file. (default: EDGEVPN_TOKEN, then \(InstalledService.tokenFile))",
            valueName: "file"))
    var tokenFile: String?

    @Option(
        help: ArgumentHelp(
            "Send the mesh-wide options in this file. (default: \(InstalledService.configFile), if it "
                + "exists)",
            valueName: "file"))
    var config: String?

    @Flag(
        help: ArgumentHelp(
            "Send the token that `token grow` prints, for machines that join later and never "
                + "vote."))
    var grow = false

    @Option(
        help: ArgumentHelp(
            "Contact the new machine at this address, on networks without multicast.",
            valueName: "host[:port]"))
    var address: String?

    @OptionGroup var key: AdminKeyOptions
    @OptionGroup var node: APIOptions

    func run() async throws {
        var offer = try PairingOffer(code: code, tokenFile: tokenFile, config: config, grow: grow)
        // Without a local node, the new machine uses ordinary discovery.
        let status = try? await node.client(timeout: .seconds(2)).ask(ShowStatus())
        if status != nil { try await offer.inviteIfNeeded(node.client(), keyFile: key.adminKey) }
        try offer.send(to: address, nodePort: status?.node.port)
    }
}
