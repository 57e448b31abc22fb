import JSONCoding
import Glibc
import HTTPAPI
import Operations
import ProcessSupport

/// Refreshes the peer list until interrupted.
package struct PeersWatch {
    let client: APIClient
    let table: PeerListing
    let json: Bool

    package init(client: APIClient, table: PeerListing, json: Bool) {
        self.client = client
        self.table = table
        self.json = json
    }

    /// Short enough to show path changes, with little load on the node.
    private static let pause = Duration.seconds(1)

    package func run() async throws {
        let isScreen = isatty(STDOUT_FILENO) == 1 && !json
        while true {
            let shown: String
            do throws(APIClientError) {
                let peers = try await client.ask(ListPeers())
                shown =
                    json
                    ? String(decoding: try line(peers), as: UTF8.self)
                    : table.text(peers)
            } catch {
                // The node may be restarting, so keep watching until interrupted.
                guard isScreen else { throw error }
                shown = "\(error)"
            }
            write(
                bytes: Array(isScreen ? screen(shown).utf8 : "\(shown)\n".utf8), to: STDOUT_FILENO)
            try await Task.sleep(for: PeersWatch.pause)
        }
    }

    private func line(_ peers: [PeerModel]) throws(APIClientError) -> [UInt8] {
        do {
            return try encodeJSON(peers)
        } catch {
            throw .invalidResponse("\(error)")
        }
    }

    /// Redraws from the top left (ECMA-48), clearing the rest of each line and of the screen to
    /// avoid flicker.
    private func screen(_ text: String) -> String {
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        return "\u{1B}[H" + lines.map { "\($0)\u{1B}[K\n" }.joined() + "\u{1B}[J"
    }
}
