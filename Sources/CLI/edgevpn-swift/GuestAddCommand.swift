import ArgumentParser
import Enrollment

struct GuestAddCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add", abstract: "Add a guest and print its WireGuard configuration (beta).",
        discussion: """
            Scan the QR code with the WireGuard app, or import the configuration file. Use each \
            configuration on one device only. The private key is not stored: if you lose it, \
            remove the guest and add it again.
            """)

    @Argument(help: "The guest's hostname in the mesh: letters, digits and hyphens.") var name:
        String
    @Option(
        name: [.long, .customShort("o")],
        help: ArgumentHelp(
            "Write the configuration to this new file (mode 0600) instead of printing it.",
            valueName: "file"))
    var file: String?
    @Flag(
        help: "Let the guest reach the Internet through this machine, which must be an exit node.")
    var allowExit = false
    @OptionGroup var endpoint: GuestEndpointOption
    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let guest = NewGuest(
            name: name, file: file, allowExit: allowExit, endpoint: GuestEndpoint(endpoint.endpoint)
        )
        try await guest.add(through: try node.client(), printsJSON: output.json)
    }
}
