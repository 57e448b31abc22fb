import ClusterModel
import Membership
import MeshBase
import NetAddress
import PathDiscovery

/// Whether a node reaches the rest of the mesh, and could find it again after a restart.
package struct MeshContact: Sendable {
    private var knownPeers: Int
    private var onlinePeers: Int
    private var port: UInt16?
    /// Whether an option or the token lists the address of a peer.
    package var hasConfiguredPeers: Bool = false
    /// The configured peers, if none of them responds.
    private var unresponsive: [SocketAddress] = []
    /// The configured peers at other sites, if none of them relays.
    private var disabledRelays: [Remedy.Machine] = []
    /// This machine, if it has no peers, and a public address at which it accepts no TCP connections.
    private var closedRelay: Remedy.Machine?
    /// Whether the node neither knows nor searches for machines outside its LAN.
    private var isConfinedToLAN: Bool = false
    /// Set if the token can be closed, which a new node is not notified of.
    private var admissible: NodeID?
    /// A revoked node gets no notice.
    private var mayBeRevoked: Bool = false
    /// An offline member on which `forget` has an effect. A server must leave the datastore first.
    private var forgettable: Remedy.Machine?
    /// Set if most members are running, and ignore this node.
    private var lockout: Diagnostic?
    private var unreached: UnreachedMachines = UnreachedMachines()
    private var usesPublicDHT: Bool = false
    private var uptime: Duration = MeshContact.searchLimit
    /// Whether the machine's datastore works, so that it has a use without peers.
    private var servesCluster: Bool = false

    /// The time for machines that were started together to find each other.
    private static let searchLimit: Duration = .seconds(60)

    package init(knownPeers: Int = 0, onlinePeers: Int = 0, port: UInt16? = nil) {
        (self.knownPeers, self.onlinePeers, self.port) = (knownPeers, onlinePeers, port)
    }

    init(_ node: Node, _ status: NodeStatus) {
        let (paths, now) = (node.reachability.paths, status.takenAt)
        let peers = node.members.filter { !$1.facts.isVisitor || $1.state == .alive }
        let online = peers.filter { $1.state == .alive }.keys
        self.init(knownPeers: peers.count, onlinePeers: online.count, port: status.port)
        uptime = node.uptime(at: now)
        servesCluster = status.cluster.isServing
        unreached = UnreachedMachines(node, status)
        usesPublicDHT = status.dht.mode == .public
        func isRemote(_ id: NodeID) -> Bool { paths.address(of: id).map(paths.isOnLink) == false }

        let configured = node.reachability.configured.peers
        // A hub whose token lists its own address waits for the others to connect.
        hasConfiguredPeers = !configured.isEmpty
        let hubs = node.configuredPeers(at: now)
        // The peers that a token lists also use that token.
        if hubs.isEmpty, !configured.contains(where: paths.isOwn) {
            unresponsive = configured.sorted()
        }
        let needsRelay = knownPeers > 1 || hubs.contains { paths.address(of: $0)?.isStream == true }
        if needsRelay, !hubs.contains(where: paths.isRelay) {
            disabledRelays = hubs.filter(isRemote).sorted().map(status.machine)
        }
        isConfinedToLAN =
            configured.isEmpty && status.dht.mode != .public && !online.contains(where: isRemote)
        if !Majority(online.count, of: peers.count).isMet {
            lockout = Self.lockout(of: node, status)
        }
        guard online.isEmpty else { return }
        if node.settings.relayBudget == .off, !node.settings.isVisitor, paths.hasPublicAddress {
            closedRelay = status.machine(status.id)
        }
        // Only a node that was once accepted has received the records of other members.
        let introduced = peers.filter { $1.record != nil }.keys
        mayBeRevoked = node.hasAdminKey && !introduced.isEmpty
        // A node that knows of the closing also knows whether it is still a member.
        let isKept = node.ownStatus == .member && !node.adminLog.state.isTokenOpen
        if node.hasAdminKey, introduced.isEmpty, !isKept { admissible = node.id }
        let servers = status.cluster.members.map(\.node)
        forgettable = introduced.filter { !servers.contains($0) }.min().map(status.machine)
    }

    /// Members send no notice to a revoked or pending node, and two such nodes accept each other.
    /// The members' announcements on the LAN, under a rotated secret, show that they are running.
    private static func lockout(of node: Node, _ status: NodeStatus) -> Diagnostic? {
        let unrecognized = node.reachability.unrecognizedAddresses
        let running = node.members.filter {
            !$1.isPresent && !unrecognized.isDisjoint(with: $1.record?.endpoints ?? [])
        }.keys.sorted().map(status.machine)
        guard let first = running.first else { return nil }
        return Diagnostic(
            .lockedOut,
            "no response from \(running.names(joinedBy: "and")), whose announcements on the LAN "
                + "use a discovery secret that this machine lacks",
            remedy: Remedy.rejoinAsNewMachine("if this machine was revoked")
                .or(.run(.admit(node.id), on: .admin), "if it joined after the token was closed")
                .or(.run(.forget(first), on: .admin), "if \(first.name) has moved to another mesh"))
    }

    /// Whether peers are configured, and none of them responds.
    var lacksConfiguredPeer: Bool { !unresponsive.isEmpty }

    /// How serious it is that a way to discover peers does not work.
    var isolation: Diagnostic.Level {
        if onlinePeers > 0 || knownPeers == 0 && servesCluster { return .detail }
        return uptime < Self.searchLimit ? .waiting : .problem
    }

    package var findings: [Diagnostic] { [discoveryFinding, relayFinding].compactMap(\.self) }

    private var discoveryFinding: Diagnostic {
        if let problem = unreached.problem { return problem }
        let addPeer = Remedy.Action.run(.set(.additionalPeer), on: .thisMachine)
        let hasPlaceholder = unresponsive.contains(where: \.ip.isPlaceholder)
        let addresses = (hasPlaceholder ? ["the configured peer"] : unresponsive.map(\.description))
            .map { Remedy.Machine(nil, name: $0) }
        let contact =
            addresses.isEmpty
            ? Remedy(addPeer, "if another member is running")
            : Remedy(.start(addresses)).or(addPeer, "if that address is wrong or has changed")
                .or(Self.enableRelay(on: addresses, "if UDP is blocked and its relay is off"))
                .or(
                    .set("relay-tls", "on", on: .oneOf(addresses)),
                    "if this network allows only port 443"
                ).then(.restartNode(on: .oneOf(addresses)))
        let source = port.map { "UDP port \($0)" } ?? "the node's UDP port"
        var remedy = contact.or(
            .manual("allow outbound traffic from \(source)"), "if this network has a firewall")
        if usesPublicDHT, addresses.isEmpty {
            remedy = remedy.or(
                .manual("correct the clocks, which the DHT needs to be right within an hour"),
                "if `date -u` differs between the machines")
        }
        if knownPeers > 0, addresses.isEmpty {
            remedy = remedy.or(
                .manual("update the peer option of the other machines"),
                "if this machine's address has changed")
        }
        if let closedRelay, knownPeers > 0 {
            remedy = remedy.or(
                Self.enableRelay(on: [closedRelay], "if the other machines cannot use UDP"))
        }
        let admit = admissible.map {
            Remedy(.run(.admit($0), on: .admin), "if the token is closed")
        }
        if let admit {
            // A node that has found a member and gets no session is most likely being rejected.
            remedy = knownPeers > 0 ? admit.or(remedy) : remedy.or(admit)
        }
        if mayBeRevoked {
            remedy = remedy.or(Remedy.rejoinAsNewMachine("if this machine was revoked"))
        }
        if let forgettable {
            remedy = remedy.or(
                .run(.forget(forgettable), on: .admin), "if all other machines are retired")
        }
        if knownPeers == 0, addresses.isEmpty {
            let level: Diagnostic.Level = servesCluster ? .detail : .waiting
            if let progress = unreached.progress(level: level, admission: admit) { return progress }
            // This is normal for a mesh's first machine.
            return Diagnostic(
                .noPeers, level, "no peers discovered",
                remedy: Remedy(.manual("start another machine with the same token")).or(remedy))
        }
        if knownPeers == 0 {
            return Diagnostic(
                .noPeers, isolation, "no peers discovered, and no configured peer responds",
                remedy: remedy)
        }
        if onlinePeers == 0 {
            return Diagnostic(
                .peersUnreachable, uptime < Cluster.discoveryTimeout ? .starting : .problem,
                remedy: admissible != nil
                    ? remedy : Remedy(.manual("check this machine's network connection")).or(remedy)
            )
        }
        if let lockout { return lockout }
        if !addresses.isEmpty {
            return Diagnostic(.staticPeersUnreachable, remedy: contact)
        }
        guard isConfinedToLAN else {
            return Diagnostic(.peersOnline, "peers online: \(onlinePeers) of \(knownPeers)")
        }
        return Diagnostic(
            .peersLocal, remedy: Remedy(addPeer, "if the mesh has machines on other networks"))
    }

    private var relayFinding: Diagnostic? {
        guard !disabledRelays.isEmpty else { return nil }
        return Diagnostic(.relayDisabled, remedy: Self.enableRelay(on: disabledRelays))
    }

    private static func enableRelay(on machines: [Remedy.Machine], _ condition: String? = nil)
        -> Remedy
    {
        Remedy(.run(.set(.defaultRelay), on: .oneOf(machines)), condition)
            .or(.run(.set(.notMetered), on: .oneOf(machines)), "if that node is metered")
    }
}
