import DNS
import DNSService
import HostNetwork
import LinuxIO
import Logging
import MeshBase
import MeshNode
import NetAddress

/// Runs multicast DNS and the DNS server, and exposes the server to the API and the system resolver.
extension NodeRuntime {
    package var dnsCounters: ResolverCounters? { nameServer?.counters }

    package var dnsUpstreamAddresses: [SocketAddress] { nameServer?.upstreams ?? [] }

    /// The DNS servers that the host would use without the node.
    package var hostDNS: (servers: [SocketAddress], usesTCP: Bool) {
        let file = UpstreamFile.current
        return (file.servers, file.usesTCP)
    }

    /// Returns, for each record, why its address may be unreachable.
    package func doubts(about records: [NameRecord]) -> [AddressWarning?] {
        records.map { record in
            guard case .address(let address) = record.record.data else { return nil }
            return node.warning(about: address)
        }
    }

    /// Opens or closes the multicast DNS sockets.
    func updateMulticast() {
        missingParts.note(.multicast, openMulticast()) { [weak self] in await self?.openMulticast()
        }
    }

    private func openMulticast() -> Diagnostic? {
        if !options.usesLocalDiscovery { multicast = nil }
        guard options.usesLocalDiscovery, multicast == nil else { return nil }
        do throws(SystemCallError) {
            let service = try MulticastService()
            for problem in service.problems { logger.warning("multicast DNS: \(problem)") }
            for descriptor in service.descriptors { try thread.watch(descriptor, as: gatewayEnd) }
            service.join(network?.networks.interfaces ?? [])
            multicast = service
            return nil
        } catch {
            return Diagnostic(
                .multicastUnavailable, "multicast DNS: \(error); LAN discovery is disabled")
        }
    }

    /// Starts or reconfigures the DNS server, unless it is off. A failure is a warning.
    func updateNameServer() {
        guard
            let configuration = NodeService.nameServerConfiguration(
                options, isLocal: host?.hasResolver == true, logger)
        else { return }
        if nameServer == nil {
            do throws(SystemCallError) {
                nameServer = try DNSServer(configuration, table: visibleNames) { [logger] in
                    logger.warning("DNS: \($0)")
                }
            } catch {
                logger.warning("cannot start the DNS server: \(error)")
            }
        }
        updateExitUpstreams()
        nameServer?.configure(configuration)
        if let network { nameServer?.setLocalClients(network.localClients) }
        _ = nameServer?.setAdvertisedRoutes(node.nameRoutes)
    }

    func listenForQueries(ipv4: IPAddress?, ipv6: IPAddress) {
        if interface == nil {
            nameServer?.listen(on: [])
        } else {
            nameServer?.listen(ipv4: ipv4, ipv6: ipv6)
        }
        missingParts.note(.nameServer, nameServerProblem) { [weak self] in
            await self?.retryNameServer()
        }
    }

    private func retryNameServer() -> Diagnostic? {
        listenForQueries(ipv4: node.ipv4, ipv6: node.ipv6)
        updateSystemResolver()
        return nameServerProblem
    }

    /// One mesh address suffices, because a machine may lack IPv6.
    private var nameServerProblem: Diagnostic? {
        guard let nameServer else { return nil }
        let failures = nameServer.listenFailures.filter {
            options.dns == .address($0.key) || nameServer.addresses.isEmpty
        }
        guard let (address, error) = failures.min(by: { $0.key.ip < $1.key.ip }) else { return nil }
        return Diagnostic(
            .dnsUnavailable, "the DNS server is unavailable: \(error)",
            remedy: .freeing(address, option: "dns"))
    }

    /// Points the system resolver at the DNS server's current addresses.
    func updateSystemResolver() {
        let answering = (nameServer?.addresses ?? []).filter { $0.port == 53 }.map(\.ip)
        let servers = [node.ipv4, node.ipv6].compactMap { $0 }.filter(answering.contains)
        let suffixes = (nameServer?.advertisedSuffixes ?? []).map(\.description)
        host?.setDNSServers(servers, suffixes: suffixes)
    }
}
