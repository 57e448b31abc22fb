import Configuration
import LinuxIO
import MeshNode
import NetAddress

extension NodeService {
    /// The public DHT's well-known bootstrap nodes, under the names that their operators publish.
    private static let routers = [
        HostAndPort(host: "dht.libtorrent.org", port: 25_401),
        HostAndPort(host: "dht.transmissionbt.com", port: 6_881),
        HostAndPort(host: "router.bt.ouinet.work", port: 6_881),
        HostAndPort(host: "relay.pkarr.org", port: 6_881),
    ]

    /// Keeps the addresses of the DHT bootstrap nodes current. The well-known nodes are used only in
    /// public mode, and only if none are configured.
    func resolveDHTBootstrap() async throws {
        let mode = config.dhtMode ?? token.dht
        guard mode != .off else { return }
        await runtime.lookups.dht.run(
            targets: {
                let configured = config.dhtBootstrap
                return configured.isEmpty && mode == .public ? NodeService.routers : configured
            }, lookUp: lookUp,
            report: { addresses, unresolved in
                await runtime.resolvedDHTBootstrap(addresses)
                // After a power cut, the modem and its name server start later than this machine.
                if addresses.isEmpty, !unresolved.isEmpty { return .seconds(5) }
                // A captive portal resolves every name to its own address until the user signs in.
                return .seconds(await runtime.isSearchingForDHT ? 20 : 300)
            })
    }
}
