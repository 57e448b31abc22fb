import Administration
import ArgumentParser
import Glibc
import NodeClient
import Operations
import ProcessSupport

struct PeersCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "peers", abstract: "List this node's peers and the path to each.",
        discussion: """
            PATH is direct, relay, tcp or tls. It is idle if no path is needed at the moment, \
            probing if the path does not respond, and failed if no packet passes through the \
            tunnel. RTT is the newest measurement and its age.

            Examples:

              edgevpn-swift peers
              edgevpn-swift peers --watch
            """)

    @OptionGroup var targets: TargetOptions
    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions
    @Flag(help: "List every peer that is dead or has left, however many there are.")
    var all = false
    @Flag(
        name: [.long, .short],
        help: "Add each peer's endpoint, the reason for its path, loss, handshake and traffic.")
    var verbose = false
    @Flag(help: "Refresh the list every second until interrupted.")
    var watch = false
    @Flag(help: "List the nodes that tried to join but are not members.")
    var pending = false

    func run() async throws {
        let fleet = try await targets.fleet(node)
        if let fleet, fleet.single == nil {
            guard !watch, !pending else {
                throw CommandFailure.usageError(
                    "--on", "--watch and --pending do not apply to several machines",
                    fix: "remove the flag")
            }
            return try output.show(fleet: await fleet.map { try await $0.ask(ListPeers()) }) {
                FleetText.peers($0, showsAll: all)
            }
        }
        let client = try fleet?.single ?? node.client()
        if pending {
            guard !watch else {
                throw CommandFailure.usageError(
                    "--watch", "this option does not apply to --pending", fix: "remove it")
            }
            let nodes = try await client.trust().pending
            return try output.show(nodes) { pendingTable(nodes) }
        }
        let table = PeerListing(.standardOutput, showsAll: all, isVerbose: verbose)
        if watch {
            return try await PeersWatch(client: client, table: table, json: output.json).run()
        }
        let peers = try await client.ask(ListPeers())
        // Scripts expect only the peer table, and other machines do not list their guests.
        let showsGuests = fleet == nil && !output.json && isatty(STDOUT_FILENO) == 1
        let guests = showsGuests ? try await client.ask(ListGuests()) : []
        try output.show(peers) {
            table.text(peers)
                + (guests.isEmpty ? "" : "\n\n\(guestSummary(guests))")
        }
    }
}
