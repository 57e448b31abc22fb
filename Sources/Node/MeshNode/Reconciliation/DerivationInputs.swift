import Cryptography
import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

/// Everything besides the member table that ``DerivedState`` depends on.
///
/// Comparing is cheap, because collections that share their storage are equal at once.
struct DerivationInputs: Sendable {
    struct Host: Equatable {
        let outside: [OutsideNetwork]
        let pods: LocalPods
        let internet: InternetFamilies
        let forwardable: InternetFamilies
    }

    struct Forwarding: Equatable {
        let facts: MachineFacts
        let subnets: [NodeID: [IPPrefix]]
        let standbys: [NodeID: [IPPrefix]]
        let exit: NodeID?
        let exitFamilies: InternetFamilies
        let bypassesExit: Bool
        let apiServer: NodeID?
        let closesPorts: Bool
        /// This machine's address, while its Raft port is closed.
        let closedRaftAddress: IPAddress?
        let guestTunnels: [StaticPublicKey: GuestTunnel]
        let guestAddresses: [StaticPublicKey: [IPAddress]]
        let restrictedTunnels: [ForwardingPeer]
        let channels: UInt32
        let services: [NodeID: [IPPrefix]]
        let subnetRoutes: [AnycastRoute]
        let serviceRoutes: [AnycastRoute]
        let apiRoute: AnycastRoute?
    }

    let revisions: Revisions
    let nextSearch: BootInstant
    let ipv4: IPAddress?
    let mayYieldAddress: Bool
    let lacksIPv6: Bool
    let range: Int
    /// The contested claims that the datastore confirms.
    let listedClaims: [NodeID: IPAddress]
    /// The priority of this machine's claim, if it is contested.
    let contestedPriority: ClaimPriority?
    let isVoter: Bool
    let homeRelay: NodeID?
    let unmeteredHomeRelay: NodeID?
    let links: MemberLinks
    let ephemeral: Set<NodeID>
    let guests: GuestTable
    let publishedServices: [MeshService]
    let usableServices: [MeshService]
    let apiServers: [NodeID]
    let machinesOutOfService: Set<NodeID>
    let hasRetiredMachines: Bool
    let hasMachinesForgottenByPeers: Bool
    let sparesListedMachines: Bool
    let interfaces: [LocalInterface]
    let forwardedEndpoints: [SocketAddress]
    let isLinkCrowded: Bool
    let isDHTOnline: Bool
    /// `nil` unless the node looks for a cluster.
    let reach: ClusterSearch.Reach?
    let discoveryRole: DiscoveryRole?
    let soughtMembers: Set<NodeID>?
    let meetingRequest: MeetingRequest?
    let unreachedMachines: [UnreachedMachine]?
    let isHeld: Bool
    let hasLeftCluster: Bool
    let isLogSaved: Bool
    let host: Host
    let forwarding: Forwarding

    /// Runs after every event, so it reads only the node's components. A computed property of `Node`
    /// would copy the whole node, which costs more than the event.
    ///
    /// - Parameter node: not modified. Passing it by value would copy it.
    init(_ node: inout Node) {
        revisions = node.context.revisions
        nextSearch = node.peering.searches.next
        ipv4 = node.records.address.ipv4
        lacksIPv6 = node.records.lacksIPv6
        range = node.records.plans.index
        listedClaims = node.records.contestedClaims.filter {
            node.cluster.coordinator.lists($0, at: $1)
        }
        contestedPriority =
            node.records.contestedClaims[node.records.node] == nil
            ? nil : node.records.address.priority
        mayYieldAddress = node.records.mayYieldAddress
        homeRelay = node.peering.homeRelay
        unmeteredHomeRelay = node.peering.unmeteredHomeRelay
        unreachedMachines = node.reachability.dht?.unreached
        links = node.peering.links
        ephemeral = node.peering.ephemeral
        isVoter = node.configuration.certificate.roles.contains(.voter)
        guests = node.guests.book
        publishedServices = node.services.published
        usableServices = node.services.usable
        apiServers = node.cluster.api.servers
        machinesOutOfService = node.cluster.coordinator.machinesOutOfService
        hasRetiredMachines = !node.trust.rules.state.forgotten.isEmpty
        hasMachinesForgottenByPeers = !node.forgetting.forgottenByPeers.isEmpty
        sparesListedMachines = node.forgetting.sparesListedMachines
        interfaces = node.reachability.interfaces
        forwardedEndpoints = node.reachability.forwardedEndpoints
        isLinkCrowded = node.reachability.isLinkCrowded
        isDHTOnline = node.reachability.dht?.agent.node.isOnline == true
        if node.configuration.settings.runsDatastore,
            node.cluster.bootstrapping.dependsOnPriorCluster
        {
            reach = node.searchReach
        } else {
            reach = nil
        }
        discoveryRole = node.reachability.dht?.work.role
        soughtMembers = node.reachability.dht?.sought
        meetingRequest = node.reachability.dht?.gossipedRequest
        isHeld = node.cluster.hold != nil
        hasLeftCluster = node.cluster.coordinator.hasLeftCluster
        isLogSaved = node.trust.isLogSaved
        host = Host(
            outside: node.routes.outside, pods: node.routes.pods.local,
            internet: node.routes.internet, forwardable: node.routes.forwardable)
        forwarding = Forwarding(
            facts: node.records.facts, subnets: node.routes.networks,
            standbys: node.routes.standbys,
            exit: node.routes.exit.machine, exitFamilies: node.routes.exit.state.families,
            bypassesExit: node.routes.exit.bypassEnd != nil,
            apiServer: node.cluster.api.nextHop?.machine,
            closesPorts: node.cluster.coordinator.closesPortsByDefault,
            closedRaftAddress: node.cluster.coordinator.isRaftPortClosed
                ? node.records.address.ipv4 : nil,
            guestTunnels: node.guests.tunnels, guestAddresses: node.guests.addresses,
            restrictedTunnels: node.restricted.forwarding, channels: revisions.channels,
            services: node.services.prefixes, subnetRoutes: node.routes.anycastRoutes,
            serviceRoutes: node.services.anycastRoutes, apiRoute: node.cluster.api.route)
    }
}

/// Counts the changes of state that is too large to compare. Each counter has one writer.
struct Revisions: Sendable {
    var settings: UInt32 = 0
    var rules: UInt32 = 0
    var ledger: UInt32 = 0
    /// Counts the changes of the ledger's guest entries.
    var guests: UInt32 = 0
    /// Counts the changes of published DNS records.
    var names: UInt32 = 0
    /// Counts the member scans that the rate limit has allowed.
    var scans: UInt32 = 0
    var bootstrap: UInt32 = 0
    /// Counts the changes of the bootstrap's summary.
    var summary: UInt32 = 0
    var datastore: UInt32 = 0
    var channels: UInt32 = 0
    var services: UInt32 = 0
    /// Counts broken paths.
    var paths: UInt32 = 0
}
