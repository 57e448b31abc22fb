import AccessPolicy
import Configuration
import DNS
import DNSService
import LinuxIO
import Logging
import MeshBase
import MeshNode
import NetAddress
import PortForwarding

/// Runs the DNS server, and keeps it, the proxy and the system resolver supplied with the mesh's names.
final class NameService {
    private let host: (any HostControl)?
    private let proxy: MeshProxy?
    private let hasInterface: Bool
    private let logger: Logger
    /// `nil` if the server is off, or has failed to start.
    private var server: DNSServer?
    private var isOutdated: Bool = true

    init(host: (any HostControl)?, proxy: MeshProxy?, hasInterface: Bool, logger: Logger) {
        self.host = host
        self.proxy = proxy
        self.hasInterface = hasInterface
        self.logger = logger
    }

    var counters: ResolverCounters? { server?.counters }

    var upstreams: [SocketAddress] { server?.upstreams ?? [] }

    var refusals: [SocketAddress: UpstreamRefusals] { server?.refusals ?? [:] }

    // MARK: - The server

    /// Starts or reconfigures the server, unless it is off. A failure is a warning.
    func configure(
        _ options: DaemonOptions, _ node: Node, filter: PacketFilter?, clients: LocalClients?
    ) {
        guard
            let configuration = NodeService.nameServerConfiguration(
                options, isLocal: host?.hasResolver == true, logger)
        else { return }
        if server == nil {
            do throws(SystemCallError) {
                server = try DNSServer(configuration, table: node.names(visibleThrough: filter)) {
                    [logger] in
                    logger.warning("DNS: \($0)")
                }
            } catch {
                logger.warning("cannot start the DNS server: \(error)")
            }
        }
        setExit(node.internetPath)
        server?.configure(configuration)
        if let clients { server?.setLocalClients(clients) }
        _ = server?.setAdvertisedRoutes(node.nameRoutes)
    }

    func stop() {
        server?.stop()
        server = nil
    }

    func setLocalClients(_ clients: LocalClients) { server?.setLocalClients(clients) }

    func setExit(_ path: InternetPath) {
        switch path {
        case .direct: server?.setExit(nil)
        case .nowhere: server?.setExit([])
        case .mesh(_, let addresses):
            server?.setExit(addresses.map { SocketAddress(ip: $0, port: 53) })
        }
    }

    func listen(ipv4: IPAddress?, ipv6: IPAddress) {
        if hasInterface { server?.listen(ipv4: ipv4, ipv6: ipv6) } else { server?.listen(on: []) }
    }

    /// One mesh address suffices, because a machine may lack IPv6.
    func listenProblem(_ options: DaemonOptions) -> Diagnostic? {
        guard let server else { return nil }
        let failures = server.listenFailures.filter {
            options.dns == .address($0.key) || server.addresses.isEmpty
        }
        guard let (address, error) = failures.min(by: { $0.key.ip < $1.key.ip }) else { return nil }
        return Diagnostic(
            .dnsUnavailable, "the DNS server is unavailable: \(error)",
            remedy: .freeing(address, option: "dns"))
    }

    // MARK: - The names

    func invalidate() { isOutdated = true }

    /// Publishes the names if they are outdated.
    ///
    /// - Parameter node: not modified. Passing it by value would copy it.
    func publish(from node: inout Node, filter: PacketFilter?) {
        guard isOutdated else { return }
        isOutdated = false
        server?.publish(node.names(visibleThrough: filter))
        proxy?.publish(node.names(visibleThrough: filter))
        if server?.setAdvertisedRoutes(node.nameRoutes) == true { updateSystemResolver(node) }
    }

    /// Points the system resolver at the DNS server's current addresses.
    func updateSystemResolver(_ node: Node) {
        let answering = (server?.addresses ?? []).filter { $0.port == 53 }.map(\.ip)
        let servers = [node.ipv4, node.ipv6].compactMap { $0 }.filter(answering.contains)
        let suffixes = (server?.advertisedSuffixes ?? []).map(\.description)
        host?.setDNSServers(servers, suffixes: suffixes)
    }
}

extension Node {
    fileprivate func names(visibleThrough filter: PacketFilter?) -> NameTable {
        names.filtered(by: filter, at: ipv6)
    }
}
