import DNS
import HostNetwork
import MeshNode
import NetAddress

/// The name server, for the API and for this machine's programs.
extension NodeRuntime {
    package var nameCounters: ResolverCounters? { nameServer?.counters }

    package var nameUpstreams: [SocketAddress] { nameServer?.upstreams ?? [] }

    /// For each record, what speaks against the address that it gives.
    package func doubts(about records: [NameRecord]) -> [AddressDoubt?] {
        records.map { record in
            guard case .address(let address) = record.record.data else { return nil }
            return node.doubt(about: address)
        }
    }

    /// Has this machine's programs ask the name server where it listens now.
    func joinResolver() {
        let answering = (nameServer?.addresses ?? []).filter { $0.port == 53 }.map(\.ip)
        let servers = [node.ipv4, node.ipv6].compactMap { $0 }.filter(answering.contains)
        let suffixes = (nameServer?.offeredSuffixes ?? []).map(\.description)
        host?.setDNSServers(servers, suffixes: suffixes)
    }
}
