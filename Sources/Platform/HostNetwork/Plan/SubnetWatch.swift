import LinuxIO
import MeshBase
import MeshNode
import NetAddress

/// Detects an advertised subnet whose link is up but carries nothing, as with a wrong VLAN.
///
/// The kernel's neighbor table shows when each host last responded. While a subnet is quiet, the
/// router has the kernel probe the hosts that responded last, with ARP or neighbor discovery. A
/// subnet fails only if a probe or a member's packet has failed, and no host has responded since.
package struct SubnetWatch: Sendable {
    package struct Subnet: Hashable, Sendable {
        let advertised: IPPrefix
        let interfaces: Set<UInt32>
        /// Where its next hops are: the subnet itself, or its gateways.
        let nextHops: [IPPrefix]

        package init(advertised: IPPrefix, interfaces: Set<UInt32>, nextHops: [IPPrefix]) {
            self.advertised = advertised
            self.interfaces = interfaces
            self.nextHops = nextHops
        }
    }

    private struct Evidence {
        var lastResponse: BootInstant
        /// The hosts that have responded, the latest first.
        var hosts: [Neighbor.Key] = []
        var echoes: EchoEvidence = EchoEvidence()
    }

    /// After this silence one host is probed, and after the next all that are known.
    static let quietTime: Duration = .seconds(3)
    static let doubtTime: Duration = .seconds(5)
    /// The kernel gives up on a host after three probes in three seconds.
    static let failureTime: Duration = .seconds(9)
    /// How long the failure of an address that has never responded counts. It may have no host.
    private static let failureLifetime: Duration = .seconds(30)
    /// Enough that a few hosts which are switched off do not fail a subnet.
    private static let hostLimit: Int = 8

    private var evidence: [Subnet: Evidence] = [:]
    /// The advertised prefixes of the subnets in which no host responds.
    package private(set) var unresponsive: Set<IPPrefix> = []

    /// The hosts to ping after ``observe(_:replies:in:at:)``.
    package private(set) var pings: [IPAddress] = []

    package init() {}

    /// Call it once per second. Returns the neighbors to probe.
    ///
    /// - Parameter replies: the hosts that have responded to the previous ``pings``.
    package mutating func observe(
        _ neighbors: [Neighbor], replies: Set<IPAddress> = [], in subnets: [Subnet],
        at now: BootInstant
    ) -> [Neighbor] {
        let former = evidence
        evidence = [:]
        unresponsive = []
        pings = []
        var probes: [Neighbor] = []
        for subnet in subnets {
            let entries = neighbors.filter {
                subnet.interfaces.contains($0.key.interface)
                    && subnet.nextHops.cover(IPPrefix(host: $0.key.address))
            }
            let resolved = entries.filter { $0.state == .resolved }
                .sorted { $0.sinceConfirmation < $1.sinceConfirmation }
            var known = former[subnet] ?? Evidence(lastResponse: now)
            if let age = resolved.first?.sinceConfirmation, age < now - known.lastResponse {
                known.lastResponse = known.lastResponse + (now - known.lastResponse - age)
            }
            let latest = resolved.prefix(Self.hostLimit).map(\.key)
            known.hosts = Array(
                (latest + known.hosts.filter { !latest.contains($0) }).prefix(Self.hostLimit))
            pings += known.echoes.observe(hosts: latest.map(\.address), replies: replies, at: now)
            if known.echoes.hasFailed { unresponsive.insert(subnet.advertised) }
            evidence[subnet] = known

            let silence = now - known.lastResponse
            let hasFailure = entries.contains {
                let isKnown = known.hosts.contains($0.key)
                return $0.state == .failed && $0.sinceUpdate < Self.failureLifetime
                    || $0.state == .resolving && isKnown
            }
            if silence >= Self.failureTime, hasFailure { unresponsive.insert(subnet.advertised) }
            guard silence >= Self.quietTime else { continue }
            probes += known.hosts.prefix(silence < Self.doubtTime ? 1 : Self.hostLimit).map { key in
                entries.first { $0.key == key } ?? Neighbor(key, .failed)
            }.filter { !$0.isBeingProbed }
        }
        return probes
    }
}

extension DesiredState {
    /// The advertised subnets that have a link. The node withdraws the others by itself.
    func watchedSubnets(on host: HostState) -> [SubnetWatch.Subnet] {
        let linked = Set(host.links.filter(\.hasCarrier).map(\.index))
        return (intent.forwarding?.subnets ?? []).compactMap { subnet in
            let hops = topology.routes(to: subnet.lan).flatMap(\.hops)
                .filter { linked.contains($0.interface) }
            guard !hops.isEmpty else { return nil }
            return SubnetWatch.Subnet(
                advertised: subnet.advertised, interfaces: Set(hops.map(\.interface)),
                nextHops: hops.map { $0.gateway.map { IPPrefix(host: $0) } ?? subnet.lan }.compacted
            )
        }
    }
}

extension HostStatus {
    mutating func add(unresponsive: Set<IPPrefix>, among subnets: [SubnetWatch.Subnet]) {
        for network in subnets.map(\.advertised) where unresponsive.contains(network) {
            failingSubnets.insert(network)
            findings.append(
                Diagnostic(
                    .routeNotForwarded,
                    "no host in the advertised subnet \(network) responds, although its link is up",
                    remedy: Remedy(
                        .manual("check the switch port and the VLAN, and that the hosts are on"))))
        }
    }
}
