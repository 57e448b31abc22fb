import DNS
import HostNetwork
import MeshNode
import NetAddress

/// Exposes the DNS server to the API and to the system resolver.
extension NodeRuntime {
    package var dnsCounters: ResolverCounters? { nameServer?.counters }

    package var dnsUpstreamAddresses: [SocketAddress] { nameServer?.upstreams ?? [] }

    /// Returns, for each record, why its address may be unreachable.
    package func doubts(about records: [NameRecord]) -> [AddressWarning?] {
        records.map { record in
            guard case .address(let address) = record.record.data else { return nil }
            return node.doubt(about: address)
        }
    }

    /// Points the system resolver at the DNS server's current addresses.
    func updateSystemResolver() {
        let answering = (nameServer?.addresses ?? []).filter { $0.port == 53 }.map(\.ip)
        let servers = [node.ipv4, node.ipv6].compactMap { $0 }.filter(answering.contains)
        let suffixes = (nameServer?.advertisedSuffixes ?? []).map(\.description)
        host?.setDNSServers(servers, suffixes: suffixes)
    }
}
