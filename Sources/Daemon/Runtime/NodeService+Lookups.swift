import Configuration
import MeshBase
import MeshNode
import NetAddress
import Synchronization

/// The tasks that keep resolving hostnames.
extension NodeService {
    /// Keeps the addresses of the configured peers current.
    func resolvePeers() async throws {
        let hints = token.peerHints.compactMap { splitHostPort($0) }
            .map { HostAndPort(host: $0.host, port: $0.port) }
        await runtime.lookups.peers.run(targets: { config.peers + hints }, lookUp: lookUpPeer) {
            addresses, unresolved in
            await runtime.resolved(
                addresses, unresolved: unresolved.map { "\($0.host):\($0.port)" })
            return unresolved.isEmpty ? PeerLookupTiming.interval : PeerLookupTiming.retryInterval
        }
    }

    /// Keeps this node's advertised endpoints current.
    func resolveAdvertisedEndpoints() async {
        await runtime.lookups.advertised.run(
            targets: { config.advertisedEndpoints }, lookUp: lookUp
        ) {
            addresses, unresolved in
            await runtime.resolvedAdvertised(addresses, unresolved: unresolved.map(\.description))
            return .seconds(unresolved.isEmpty ? 60 : 10)
        }
    }

    /// Keeps the host's DNS servers out of the tunnel.
    func watchResolvers() async {
        guard runtime.interface != nil else { return }
        await HostDependencies.watchResolvers { await runtime.resolversChanged($0) }
    }

    /// Finds the NAT64 prefix while the machine may need it (RFC 7050).
    func discoverNAT64() async {
        let lookups = runtime.lookups
        let name = HostAndPort(host: NAT64Prefix.discoveryName, port: 1)
        await lookups.nat64.run(
            targets: { lookups.needsNAT64.load(ordering: .relaxed) ? [name] : [] }, lookUp: lookUp
        ) { addresses, unresolved in
            await runtime.resolvedNAT64(addresses)
            return .seconds(unresolved.isEmpty ? 600 : 20)
        }
    }
}
