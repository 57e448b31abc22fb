import Configuration
import DNS
import DNSServer
import HostNetwork
import LinuxIO
import Logging
import Membership
import MeshBase
import NetAddress

/// The parts of a node that find and name machines.
extension NodeService {
    /// The sockets of multicast DNS; without them the LAN is not searched, which is worth a warning
    /// and no more.
    static func multicast(_ config: NodeConfig, _ logger: Logger) -> MulticastService? {
        guard config.usesLocalDiscovery else { return nil }
        do throws(SystemCallError) {
            let service = try MulticastService()
            for problem in service.problems { logger.warning("multicast DNS: \(problem)") }
            return service
        } catch {
            logger.warning("multicast DNS: \(error); LAN discovery is disabled")
            return nil
        }
    }

    /// The name server; a node without one works, and says so.
    ///
    /// - Parameter isLocal: whether the machine's programs are made to ask it.
    static func nameServer(
        _ config: NodeConfig, table: NameTable, isLocal: Bool, _ logger: Logger
    ) -> NameServer? {
        var fixed: [SocketAddress] = []
        switch config.dns {
        case .off: return nil
        case .overlay: break
        case .address(let address): fixed = [address]
        }
        let loopback = [IPPrefix(.v4(0x7F00_0000), length: 8), IPPrefix(.v6(0, 1), length: 128)]
        var configuration = NameServerConfiguration(
            fixedAddresses: fixed, upstreams: (config.dnsUpstreams ?? []).map(\.address),
            clients: loopback.compactMap { $0 } + config.dnsClients.networks)
        configuration.servesContainers = config.dnsClients.includesContainers
        if config.dnsUpstreams == nil {
            configuration.upstreamFiles = UpstreamFile.usualPaths
            // The machine's programs asked the same servers before, and got all that they say.
            if isLocal { configuration.localSuffixes = [.root] }
        }
        let routes = Dictionary(grouping: config.dnsRoutes, by: \.suffix)
        configuration.routes = routes.sorted { $0.key < $1.key }.compactMap { suffix, routes in
            DNSName(suffix).map {
                ResolverRoute(suffix: $0, upstreams: routes.map(\.upstream.address))
            }
        }
        for upstream in (config.dnsUpstreams ?? []) + config.dnsRoutes.map(\.upstream) {
            if let name = upstream.tlsName {
                configuration.secureUpstreams[upstream.address] = name
            }
        }
        if config.logsDNSQueries {
            configuration.queryLog = { line in
                logger.info(
                    """
                    dns \(line.client.address) \(line.question.name) \(line.question.type) \
                    code \(line.code.rawValue) \(line.origin.rawValue)
                    """)
            }
        }
        do throws(SystemCallError) {
            return try NameServer(configuration, table: table) { logger.warning("DNS: \($0)") }
        } catch {
            logger.warning("cannot start the DNS server: \(error)")
            return nil
        }
    }

    /// What points the machine's programs here; `nil` when it is not wanted, or nobody asked for it
    /// and it might cost something.
    ///
    /// - Parameter isUsual: whether this node does it without being asked.
    static func resolverIntegration(
        _ config: NodeConfig, isUsual: Bool, table: NameTable, interface: String?,
        _ logger: Logger
    ) -> ResolverIntegration? {
        let choice = config.dnsIntegration ?? (isUsual ? .auto : .off)
        guard choice != .off, config.dns != .off else { return nil }
        let isUnasked = config.dnsIntegration == nil
        if isUnasked {
            let objection =
                interface == nil
                ? "there is no mesh interface" : ResolverEnvironment.observe().objection
            if let objection {
                logger.notice("DNS: not configuring the system resolver: \(objection)")
                return nil
            }
        }
        return ResolverIntegration(
            choice, isUnasked: isUnasked, interface: interface ?? "",
            zone: table.zone.description, reverseZones: table.reverseApexes.map(\.description)
        ) { text, isProblem in
            logger.log(level: isProblem ? .warning : .notice, "DNS: \(text)")
        }
    }
}
