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

    @OptionGroup var targets: TargetOptions
    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions
    @Flag(
        name: [.long, .short],
        help: "Add the full node ID, the UDP port, the NAT type, the DHT, and every peer.")
    var verbose = false

    func run() async throws {
        let fleet = try await targets.fleet(node)
        if let fleet, fleet.single == nil {
            return try output.show(
                fleet: await fleet.map { try await $0.ask(ShowStatus()) }, text: FleetText.status)
        }
        let status = try await (fleet?.single ?? node.client()).ask(ShowStatus())
        try output.show(status) { StatusText.text(status, .standardOutput, isVerbose: verbose) }
    }
}
