import Configuration
import LinuxIO
import MeshNode
import NetAddress

extension NodeService {
    /// Nodes of the world's DHT that answer newcomers, as the programs that run them name them.
    private static let routers = [
        HostAndPort(host: "router.bittorrent.com", port: 6_881),
        HostAndPort(host: "dht.transmissionbt.com", port: 6_881),
        HostAndPort(host: "dht.libtorrent.org", port: 25_401),
        HostAndPort(host: "relay.pkarr.org", port: 6_881),
    ]

    /// Resolves where to begin with the DHT, again and again: addresses behind names move. The
    /// well-known routers are asked for in public mode only, and only when nothing else is given.
    func resolveDHTBootstrap() async throws {
        let mode = config.dhtMode ?? token.dht
        guard mode != .off else { return }
        var places = config.dhtBootstrap
        if places.isEmpty, mode == .public { places = NodeService.routers }
        guard !places.isEmpty else { return }
        while true {
            let targets = places
            let runtime = runtime
            // A resolver may take its time; nobody waits for it, least of all the end.
            try? WorkerThread(name: "evpn-bootstrap") { [self] in
                let addresses = targets.flatMap(lookUp)
                Task { await runtime.addDHTBootstrap(addresses) }
            }.detach()
            try await Task.sleep(for: .seconds(300))
        }
    }
}
