import Bootstrap
import ClusterModel
import Cryptography
import Ledger
import Membership
import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

/// A snapshot of a node's state. It contains no secrets.
package struct NodeStatus: Sendable {
    package var id: NodeID
    package var hostname: String
    package var ipv4: IPAddress?
    package var ipv6: IPAddress
    package var port: UInt16
    /// Sorted by node ID.
    package var peers: [MemberStatus]
    package var bootstrapping: BootstrapView
    package var cluster: ClusterView
    package var policy: BootstrapPolicy?
    /// The lease voters; empty until a cluster is ready.
    package var leaseVoters: [NodeID]
    package var leaseEpoch: UInt32
    package var meshID: [UInt8]
    package var names: [NodeID: String]
    package var drops: [String: UInt64]
    /// Control traffic sent since startup, in bytes by message type. Excludes tunneled packets.
    package var sentBytes: [String: UInt64]
    /// The estimated control traffic per day, in both directions; `nil` just after the start.
    package var overheadBytesPerDay: UInt64?
    /// The part of ``overheadBytesPerDay`` that leaves the LAN.
    package var uplinkBytesPerDay: UInt64?
    /// Control traffic since startup, in both directions and with headers.
    package var overheadBytes: (uplink: UInt64, lan: UInt64)
    package var isMetered: Bool
    package var transport: TransportMode
    /// The behavior of the NAT in front of this node. `observed` has its public addresses.
    package var natBehavior: NATBehavior
    package var observed: [SocketAddress]
    /// The gateway's port mapping, if any. `mappedBy` is the protocol that created it.
    package var mapped: SocketAddress?
    package var mappedBy: PortMappingMethod?
    /// Warnings about this node's membership.
    package var problems: [Diagnostic]
    package var warnings: [String] { problems.map(\.message) }
    package var dht: DHTSummary
    /// Subnet routes, sorted.
    package var routes: [RouteStatus]
    /// Guests, sorted by name.
    package var guests: [GuestStatus]
    /// Pod CIDRs, sorted.
    package var pods: [PodStatus]
    /// The exit node in use; `nil` if none is configured.
    package var exit: ExitStatus?
    /// The families that this machine forwards as an exit node; `nil` if it is not one.
    package var offeredExit: InternetFamilies?
    package var services: [ServiceStatus]
    package var takenAt: BootInstant
    /// The datastore's voting servers. Set together with the cluster's findings, if any is known.
    package var servers: (voting: Int, responding: Int)?
    /// Set together with the cluster's findings.
    package var placement: PlacementReport = PlacementReport()
    /// Why there is no cluster yet. Set together with the cluster's findings.
    package var bootstrap: Diagnostic?
    /// Empty if this machine runs a datastore. Set together with the cluster's findings.
    package var clusterEntry: Remedy = Remedy()
    /// Every finding that follows from the node's state. `doctor` and the simulator's operator both
    /// read this list. Set together with the cluster's findings.
    package var diagnostics: [Diagnostic] = []
    /// Set together with the cluster's findings.
    package var contact: MeshContact = MeshContact()
    /// Set together with the cluster's findings.
    package var discardGuard: DiscardGuard = DiscardGuard()
    /// For a token without a bootstrap policy. Set together with the cluster's findings.
    var replacementTokenCommand: String = "edgevpn-swift token new --nodes 3"
}

package struct MemberStatus: Sendable {
    package var id: NodeID
    package var hostname: String?
    package var ipv4: IPAddress?
    package var ipv6: IPAddress
    package var state: MemberState
    package var stateChangedAt: BootInstant
    package var endpoint: SocketAddress?
    /// When this node last received a packet from the member; `nil` if it has received none.
    package var lastSeen: BootInstant?
    /// The time since the last completed handshake.
    package var sinceHandshake: Duration?
    package var receivedBytes: UInt64
    package var sentBytes: UInt64
    package var suite: PacketSuite?
    package var isVoter: Bool
    /// Whether UDP GSO is disabled for this member because segmented sends did not arrive.
    package var refusesJoined: Bool
    /// The families that the member forwards as an exit node; `nil` if it is not one.
    package var offeredExit: InternetFamilies?
    package var path: PathReport?
    package var link: LinkState
    package var isVisitor: Bool
}

extension Peering {
    fileprivate func status(
        of node: NodeID, named hostname: String?, _ paths: PathFinder, at now: BootInstant
    ) -> MemberStatus? {
        guard let member = known.all[node] else { return nil }
        let (tunnel, traffic) = (tunnels.status(of: member.certificate.staticKey), member.traffic)
        let path = paths.report(of: node, at: now)
        return MemberStatus(
            id: node, hostname: hostname, ipv4: member.ipv4, ipv6: member.certificate.ipv6,
            state: member.state, stateChangedAt: member.lastPresent,
            endpoint: member.endpoint.map { paths.remote(of: $0) },
            lastSeen: later(swim.lastHeard(from: node), member.lastReply),
            sinceHandshake: tunnel?.lastHandshake.map { now - $0 },
            receivedBytes: traffic.received, sentBytes: traffic.sent,
            suite: member.sending == nil ? nil : tunnel?.suite,
            isVoter: member.certificate.roles.contains(.voter),
            refusesJoined: !member.segmentation.isUsable, offeredExit: member.facts.offeredExit,
            path: path,
            link: path?.isFiltered == true ? .failed : peerLinks.state(of: member, at: now),
            isVisitor: member.facts.isVisitor)
    }
}

extension Node {
    package func status(at now: BootInstant) -> NodeStatus {
        let names = hostnames
        let peers = members.keys.sorted().compactMap {
            peering.status(of: $0, named: names[$0], reachability.paths, at: now)
        }
        let (paths, machines) = (reachability.paths, machines)
        return NodeStatus(
            id: id, hostname: names[id] ?? configuration.hostname, ipv4: ipv4, ipv6: ipv6,
            port: configuration.listenPort, peers: peers, bootstrapping: cluster.bootstrapping.view,
            cluster: cluster.coordinator.view, policy: cluster.bootstrapping.policy,
            leaseVoters: cluster.leases.voters, leaseEpoch: cluster.leases.voterEpoch,
            meshID: configuration.token.meshID, names: names, drops: drops,
            sentBytes: context.sentBytes.merging(paths.sentBytes, uniquingKeysWith: +),
            overheadBytesPerDay: overhead.bytesPerDay(at: now),
            uplinkBytesPerDay: overhead.uplink.bytesPerDay(at: now),
            overheadBytes: (overhead.uplink.total, overhead.lan.total),
            isMetered: settings.isMetered,
            transport: settings.transport,
            natBehavior: paths.natBehavior, observed: paths.observedAddresses,
            mapped: reachability.portMapper?.mapped,
            mappedBy: reachability.portMapper?.mappedBy, problems: findings.problems,
            dht: DHTSummary(
                mode: configuration.dht.mode,
                status: reachability.dht?.agent.node.status ?? .off),
            routes: routes.routeStatus(machines),
            guests: guestStatus(at: now), pods: routes.podStatus(machines),
            exit: routes.exitStatus(machines),
            offeredExit: records.facts.offeredExit,
            services: services.status(zone: configuration.zone, records, machines, paths, at: now),
            takenAt: now)
    }
}
