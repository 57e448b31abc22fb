import ClusterHost
import Glibc
import HostNetwork
import LinuxIO
import MeshBase
import NetAddress
import ProcessSupport
import Runtime

/// What a diagnosis observes on the host, in addition to the node's API models.
package struct HostProbes: Sendable {
    package var service: ServiceCommands = .manual
    /// `nil` if there is no resolv.conf.
    package var resolver: ResolverReport?
    /// The upstream DNS servers that did not respond.
    package var unresponsiveUpstreams: [String] = []
    /// The upstream DNS servers that return REFUSED to every query.
    package var refusingUpstreams: [String] = []
    /// The addresses that the system resolver returns for this node's name.
    package var ownAddresses: [String] = []
    package var hasCaptivePortal: Bool = false
    /// Traced only while the node looks for its first peer.
    package var multicastBlock: MulticastBlock?
    package var outputBlock: OutputBlock?
    /// The findings about members whose addresses the kernel does not route to the interface.
    var memberRoutes: [Diagnostic] = []
    /// The command that stops the distribution's etcd service, if there is one.
    package var etcdStopCommand: String?
    /// A port of etcd on which a process listens at all addresses. The cluster's etcd never does.
    package var occupiedEtcdPort: UInt16?

    package init() {}

    /// Runs the probes that `diagnosis` needs. Each one blocks, so each gets a thread.
    static func run(for diagnosis: Diagnosis, privileges: any NodePrivileges) async -> HostProbes {
        let name = diagnosis.servedName?.name
        let upstreams = name == nil ? [] : diagnosis.dnsUpstreams ?? []
        let mayBePortal = diagnosis.status.exit?.mayBeBehindPortal ?? false
        async let resolver = try? runBlocking { privileges.resolverReport() }
        async let unresponsive = try? runBlocking {
            DNSServerProbe.unresponsive(
                upstreams, configured: diagnosis.details.dnsUpstreams,
                overTCP: diagnosis.details.tcpUpstreams)
        }
        async let refusing = try? runBlocking {
            DNSServerProbe.refusing(
                upstreams, refusals: diagnosis.details.dnsRefusals,
                configured: diagnosis.details.dnsUpstreams,
                overTCP: diagnosis.details.tcpUpstreams)
        }
        async let addresses = try? runBlocking {
            name.map { HostResolver.addresses(of: $0, port: 0) } ?? []
        }
        async let hasPortal = try? runBlocking { mayBePortal && CaptivePortal.isPresent() }
        async let block = try? runBlocking {
            diagnosis.awaitsLocalPeers
                ? privileges.multicastBlock(interface: diagnosis.details.interfaceName) : nil
        }
        async let output = try? runBlocking {
            privileges.outputBlock(
                interface: diagnosis.details.interfaceName, port: diagnosis.details.listenPort)
        }
        let members: [IPAddress] = diagnosis.status.peers.filter { $0.state == .alive }
            .flatMap { [$0.ipv4, $0.ipv6] }.compactMap { $0.flatMap { IPAddress($0) } }
        let interface = diagnosis.details.interfaceName
        async let routes = try? runBlocking {
            interface.map { MemberRoutes.findings(for: members, interface: $0) } ?? []
        }
        var probes = HostProbes()
        probes.service = .current
        probes.etcdStopCommand = installedEtcdStopCommand
        probes.occupiedEtcdPort = [2379, 2380].first(where: ListeningPorts.atAllAddresses.contains)
        probes.resolver = await resolver
        probes.unresponsiveUpstreams = await unresponsive ?? []
        probes.refusingUpstreams = await refusing ?? []
        probes.ownAddresses = (await addresses ?? []).map { "\($0.ip)" }
        probes.hasCaptivePortal = await hasPortal ?? false
        probes.multicastBlock = await block
        probes.outputBlock = await output
        probes.memberRoutes = await routes ?? []
        return probes
    }

    /// Distributions' packages install a service called `etcd`. The cluster's etcd is not part of it.
    private static var installedEtcdStopCommand: String? {
        let exists = { (path: String) in access(path, F_OK) == 0 }
        let hasUnit = ["/etc", "/usr/lib", "/lib"].contains {
            exists("\($0)/systemd/system/etcd.service")
        }
        if hasUnit, exists("/run/systemd/system") { return "systemctl disable --now etcd" }
        guard exists("/etc/init.d/etcd"), exists("/run/openrc") else { return nil }
        return "rc-service etcd stop && rc-update del etcd default"
    }
}
