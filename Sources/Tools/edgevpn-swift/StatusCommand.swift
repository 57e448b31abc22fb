import ArgumentParser
import NodeClient
import Operations

struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Show the status of this node, its peers and its cluster.",
        discussion: """
            Examples:

              edgevpn-swift status
              edgevpn-swift status --json
            """)

    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let status = try await node.ask(ShowStatus())
        try output.show(status, isProse: true) { StatusText.text(status) }
    }

}
