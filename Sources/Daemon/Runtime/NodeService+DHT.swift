import Configuration
import LinuxIO
import MeshNode
import NetAddress

extension NodeService {
    /// The public DHT's well-known bootstrap nodes, under the names that their operators publish.
    private static let routers = [
        HostAndPort(host: "router.bittorrent.com", port: 6_881),
        HostAndPort(host: "dht.transmissionbt.com", port: 6_881),
        HostAndPort(host: "dht.libtorrent.org", port: 25_401),
        HostAndPort(host: "relay.pkarr.org", port: 6_881),
    ]

    /// Resolves the DHT bootstrap nodes periodically, because DNS records change. The well-known
    /// nodes are used only in public mode, and only if none are configured.
    func resolveDHTBootstrap() async throws {
        let mode = config.dhtMode ?? token.dht
        guard mode != .off else { return }
        var places = config.dhtBootstrap
        if places.isEmpty, mode == .public { places = NodeService.routers }
        guard !places.isEmpty else { return }
        while true {
            let targets = places
            let runtime = runtime
            // Resolution can be slow, so it must not block anything, especially shutdown.
            try? WorkerThread(name: "evpn-bootstrap") { [self] in
                let addresses = targets.flatMap(lookUp)
                Task { await runtime.addDHTBootstrap(addresses) }
            }.detach()
            try await Task.sleep(for: .seconds(300))
        }
    }
}
