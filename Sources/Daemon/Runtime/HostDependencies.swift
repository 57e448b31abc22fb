import Configuration
import DNSService
import HostNetwork
import LinuxIO
import MeshNode
import NetAddress

/// The servers that the machine needs whether or not the mesh works.
///
/// One of them may have an address in the mesh's ranges. It then stays outside the tunnel, for as long
/// as the mesh does not use that address.
struct HostDependencies: Sendable {
    /// The DNS servers of the host's resolver.
    var resolvers: [IPAddress] = HostDependencies.readResolvers()
    var peers: [SocketAddress] = []
    var proxies: [SocketAddress] = []
    var dhtNodes: [SocketAddress] = []
    /// Whether the system resolver uses the node.
    var hasResolver: Bool = false

    /// Each server costs a route and ten firewall rules, and a DHCP server can list dozens.
    static let serverLimit = 64
    /// Plain DNS, and DNS over TLS.
    private static let resolverPorts: Set<UInt16> = [53, 853]
    /// Where a peer accepts TLS if its own port is blocked.
    private static let tlsPort: UInt16 = 443

    /// Returns the servers that the mesh's routes would hide.
    func outsideServers(_ options: DaemonOptions, _ node: Node) -> [OutsideServer] {
        let upstreams = (options.dnsUpstreams ?? []) + options.dnsRoutes.map(\.upstream)
        var ports: [IPAddress: Set<UInt16>] = [:]
        for resolver in resolvers { ports[resolver] = Self.resolverPorts }
        for peer in peers { ports[peer.ip, default: []].insert(Self.tlsPort) }
        for server in upstreams.map(\.address) + peers + proxies + dhtNodes {
            ports[server.ip, default: []].insert(server.port)
        }
        return node.unusedMeshAddresses(among: Set(ports.keys)).sorted().prefix(Self.serverLimit)
            .map { OutsideServer($0, ports: ports[$0] ?? []) }
    }

    /// Reads the host's DNS servers, including those behind a local stub such as systemd-resolved.
    static func readResolvers() -> [IPAddress] {
        UpstreamFile.defaultPaths.flatMap { path in
            SystemFile.text(path).map { ResolvConf($0, realPath: path).nameServers } ?? []
        }
    }
}

extension HostDependencies {
    /// Reports the host's DNS servers whenever their files change, until the task is cancelled. No
    /// kernel event reports them.
    static func watchResolvers(_ report: ([IPAddress]) async -> Void) async {
        var known: [FileStamp?] = []
        while !Task.isCancelled {
            let stamps = UpstreamFile.defaultPaths.map { FileStamp($0) }
            if stamps != known { await report(readResolvers()) }
            known = stamps
            try? await Task.sleep(for: UpstreamFile.interval)
        }
    }
}
