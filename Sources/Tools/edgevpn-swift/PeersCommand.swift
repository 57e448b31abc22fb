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
            Examples:

              edgevpn-swift peers
              edgevpn-swift peers --watch
            """)

    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions
    @Flag(name: .long, help: "Refresh the list every second until interrupted.")
    var watch = false
    @Flag(name: .long, help: "List the nodes that tried to join but are not members.")
    var pending = false

    func run() async throws {
        let client = try node.client()
        if pending {
            guard !watch else {
                throw CommandFailure.usageError(
                    "--watch", "this option does not apply to --pending", fix: "remove it")
            }
            let nodes = try await client.trust().pending
            return try output.show(nodes) { pendingTable(nodes) }
        }
        if watch {
            return try await PeersWatch(client: client, json: output.json).run()
        }
        let peers = try await client.ask(ListPeers())
        // Scripts expect only the peer table, and nodes of earlier releases do not support guests.
        let showsGuests = !output.json && isatty(STDOUT_FILENO) == 1
        let guests = showsGuests ? (try? await client.ask(ListGuests())) ?? [] : []
        try output.show(peers) {
            PeerTable.text(peers, on: STDOUT_FILENO)
                + (guests.isEmpty ? "" : "\n\n\(guestTable(guests))")
        }
    }
}
