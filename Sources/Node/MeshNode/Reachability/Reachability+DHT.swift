import Cryptography
import Kademlia
import Membership
import MeshBase
import NetAddress
import PathDiscovery

/// A node's DHT settings.
package struct DHTSettings: Hashable, Sendable {
    package var mode: DHTMode
    /// Whether a private DHT serves unencrypted KRPC to other clients.
    package var isPlain: Bool
    /// Whether the node announces itself like a BitTorrent peer, which is publicly visible.
    package var announces: Bool
}

/// The node's participation in a DHT: the public one, or an encrypted one among members.
struct DHTParticipant: Sendable {
    let mode: DHTMode
    var agent: DHTAgent
    /// The envelope under the token's secret; `nil` if KRPC is unencrypted.
    let envelope: DHTEnvelope?
    private(set) var rotatedEnvelope: DHTEnvelope?
    /// When to save the contacts for the next start.
    var saveAt: BootInstant
    /// The endpoints that this node publishes.
    var endpoints: [SocketAddress] = []
    var work: DHTWork = DHTWork()
    var requests: RequestSchedule = RequestSchedule()
    var sightings: Sightings = Sightings()
    /// As of the last update of ``role``.
    var needs: PathNeeds = PathNeeds()
    /// The online members that this node's requests are for.
    var sought: Set<NodeID> = []
    /// This node's last request, which online members read from its facts.
    var gossipedRequest: MeetingRequest?
    /// The requests in the facts of the members in ``PathNeeds/online``, as last handled.
    private var memberRequests: [NodeID: MeetingRequest] = [:]
    /// As of the last update of ``role``, for the other machines of the site.
    var unreached: [UnreachedMachine] = []

    /// Contacts go stale slowly, and each save writes a disk block.
    static let saveInterval = Duration.seconds(600)

    mutating func adapt(to work: DHTWork, _ needs: PathNeeds, at now: BootInstant) {
        (self.work, self.needs) = (work, needs)
        sought.formIntersection(work.listens ? needs.wanted : [])
        if !work.listens || needs.online.isEmpty { gossipedRequest = nil }
        agent.setEffort(work.effort, at: now)
    }

    /// Returns the requests of needed members that have changed since the last call.
    mutating func takeNewRequests(of known: MemberTable) -> [MeetingRequest] {
        let former = memberRequests
        memberRequests = [:]
        for id in work.listens ? needs.online : [] {
            memberRequests[id] = known[id]?.facts.meetingRequest.flatMap {
                $0.node == id ? $0 : nil
            }
        }
        return memberRequests.filter { former[$0] != $1 }.values.sorted { $0.node < $1.node }
    }

    init?(_ configuration: NodeParameters, at now: BootInstant, random: inout SeededGenerator) {
        let choice = configuration.dht
        guard choice.mode != .off else { return nil }
        mode = choice.mode
        let rules: DHTRules =
            choice.mode == .public ? .world : choice.isPlain ? .plain : .members
        let secret = configuration.token.discoverySecret
        agent = DHTAgent(
            configuration: DHTConfiguration(rules: rules),
            rendezvous: Rendezvous(node: configuration.identity.node, secret: secret, at: now),
            announcer: choice.announces
                ? PeerAnnouncer(secret: secret, port: configuration.listenPort, at: now) : nil,
            at: now, random: &random)
        envelope =
            choice.mode == .private && !choice.isPlain
            ? DHTEnvelope(discoverySecret: secret) : nil
        saveAt = now + Self.saveInterval
    }

    var deadline: BootInstant? {
        work.isPaused ? nil : earlier(agent.deadline, earlier(requests.deadline, saveAt))
    }

    mutating func setRotatedSecret(_ secret: SecretBytes?, at now: BootInstant) {
        agent.setRotatedSecret(secret, at: now)
        if envelope != nil { rotatedEnvelope = secret.map(DHTEnvelope.init) }
    }
}

/// Discovers members through the DHT.
extension Reachability {
    /// Handles a datagram that may be KRPC. Returns `false` if it is not.
    mutating func receiveDHT(
        _ bytes: [UInt8], from source: SocketAddress, _ context: inout StepContext
    ) -> Bool {
        guard dht != nil else { return false }
        var message = bytes
        var room: Int?
        var rotatedSender: SocketAddress?
        if let envelope = dht?.envelope {
            guard DHTEnvelope.matches(bytes) else { return false }
            let rotated = dht?.rotatedEnvelope?.open(bytes)
            guard let opened = rotated ?? envelope.open(bytes) else {
                context.drop("dht unauthenticated")
                return true
            }
            guard rotated != nil || secrets.publishesUnderToken else {
                // A response would reveal other members. A hello finds out whether this is one.
                context.drop("dht under the token's secret")
                paths.addCandidate(source, source: .member, at: context.now.boot)
                context.emit(.pathTimersDue)
                return true
            }
            (message, room) = opened
            if rotated != nil { rotatedSender = source.routed }
        } else if bytes.first != UInt8(ascii: "d") {
            return false
        }
        let results = context.run {
            dht?.agent.receive(message, from: source.routed, room: room, &$0)
        }
        apply(results, respondingTo: source, rotatedSender: rotatedSender, &context)
        return true
    }

    mutating func runDHTTimers(_ context: inout StepContext) {
        let now = context.now
        guard context.isDue(dht?.deadline) else { return }
        runRequestTimer(&context)
        let results = context.run { dht?.agent.timeout(&$0) }
        apply(results, &context)
        if let due = dht?.saveAt, due <= now.boot {
            dht?.saveAt = now.boot + DHTParticipant.saveInterval
            saveDHT(&context)
        }
    }

    func saveDHT(_ context: inout StepContext) {
        guard let agent = dht?.agent, agent.node.nodeCount > 0 else { return }
        context.act(.persist(.dhtContacts(agent.node.snapshot)))
    }

    /// Replaces the addresses of DHT bootstrap nodes.
    mutating func setDHTBootstrap(_ addresses: [SocketAddress], at now: BootInstant) {
        dht?.agent.removeBootstrap(configured.dht.subtracting(addresses))
        configured.dht = Set(addresses)
        dht?.agent.addBootstrap(addresses, at: now)
    }

    /// Adds member addresses as bootstrap nodes, but only to an encrypted DHT, so that none leak.
    mutating func addMemberNodes(_ addresses: [SocketAddress], at now: BootInstant) {
        if dht?.envelope != nil { dht?.agent.addBootstrap(addresses, at: now) }
    }

    /// Adds the address from which a member responded to a request. A metered member does not serve
    /// the DHT.
    mutating func addMemberNode(_ introduction: PeerIntroduction, at now: BootInstant) {
        guard introduction.isProven, !introduction.address.isVirtual,
            introduction.capabilities & PathCapability.isMetered == 0
        else { return }
        addMemberNodes([introduction.address.routed], at: now)
    }

    /// Publishes this machine's endpoints in the DHT.
    mutating func updateRendezvous(_ context: inout StepContext) {
        guard dht != nil else { return }
        let now = context.now.boot
        let local = interfaces.flatMap(\.addresses).filter { !$0.isLinkLocal && !$0.isLoopback }
        dht?.agent.setLocalAddresses(Set(local), at: now)
        let announced = interfaces.filter(\.isAnnounced).flatMap(\.addresses)
        // A firewall admits responses only to the IPv6 address that this node sends from.
        let own = local.filter(announced.contains)
        let ipv6 = own.filter { $0 == ipv6Source } + own.filter { !$0.isIPv4 }
        // The router may forward the listening port, although it gives outgoing flows other ports.
        let firstOfEachFamily = [own.first(where: \.isIPv4), ipv6.first].compactMap { $0 }
        let hosts: [IPAddress] = observedAddresses.map(\.ip) + firstOfEachFamily + own
        var endpoints: [SocketAddress] = []
        for address in forwardedEndpoints + observedAddresses
            + hosts.map({ SocketAddress(ip: $0, port: listenPort) })
        where !endpoints.contains(address) {
            endpoints.append(address)
        }
        dht?.agent.setEndpoints(endpoints, at: now)
        // The members of an encrypted DHT report this node's address themselves.
        guard dht?.envelope == nil,
            endpoints != dht?.endpoints || dht?.agent.node.hasRandomPorts != paths.hasRandomPorts
        else { return }
        dht?.endpoints = endpoints
        let results = context.run {
            paths.setDiscovered(
                dht?.agent.node.observedAddress(.ipv4),
                hasRandomPorts: dht?.agent.node.hasRandomPorts == true, endpoints: endpoints, &$0)
        }
        apply(results, &context)
        requestMeetings(for: .ownAddress, at: now)
    }

    /// This node's addresses as other DHT nodes see them (BEP 42).
    var observedAddresses: [SocketAddress] {
        IPFamily.allCases.compactMap { dht?.agent.node.observedAddress($0) }
    }

    // MARK: - Results

    /// Returns one datagram, or two for a bootstrap node: it may have a later secret than this node.
    ///
    /// - Parameter isRotated: the receiver has just used the rotated secret.
    private func datagrams(
        for message: [UInt8], room: Int, to target: SocketAddress, isRotated: Bool,
        random: inout SeededGenerator
    ) -> [[UInt8]] {
        guard let token = dht?.envelope else { return [message] }
        var envelopes = [token]
        if let rotated = dht?.rotatedEnvelope, isRotated || !secrets.publishesUnderToken {
            envelopes =
                configured.dht.contains(target) && !isRotated ? [rotated, token] : [rotated]
        }
        return envelopes.map { $0.seal(message, room: room, random: &random) }
    }

    /// - Parameter source: the path of the query, whose local end the response must use.
    private mutating func apply(
        _ results: [DHTAction], respondingTo source: SocketAddress? = nil,
        rotatedSender: SocketAddress? = nil, _ context: inout StepContext
    ) {
        let now = context.now.boot
        var hasCandidates = false
        for result in results {
            switch result {
            case .send(_, let target, _) where paths.isRoutedThroughMesh(target):
                context.drop("through the mesh itself")
            case .queried:
                if let source, dht?.envelope == nil { paths.recordDHTQuery(from: source, at: now) }
            case .send(let message, let target, let room):
                if source?.routed != target { paths.recordDHTQuery(to: target, at: now) }
                for datagram in datagrams(
                    for: message, room: room, to: target, isRotated: target == rotatedSender,
                    random: &context.random)
                {
                    context.countSent(datagram.count, as: "dht")
                    let local = source?.routed == target ? source?.local : nil
                    context.act(.send(datagram, to: target.via(local)))
                }
            case .found(let records):
                context.emit(.rendezvousFound(records))
            case .foundPeers(let addresses):
                // These addresses are unauthenticated. A sealed hello verifies them.
                for address in addresses where !isOwn(address) {
                    paths.addCandidate(address, source: .member, at: now)
                    hasCandidates = true
                }
            case .met(let contact):
                hasCandidates = addCandidate(contact, at: now) || hasCandidates
            case .observed:
                updateRendezvous(&context)
            case .online, .clockStepped:
                requestMeetings(for: .ownAddress, at: now)
            case .signal(let payload, let isUnderRotatedSecret):
                receiveSignal(payload, isUnderRotatedSecret: isUnderRotatedSecret, &context)
            case .dropped(let reason):
                context.drop("dht \(reason.rawValue)")
            case .lookupFinished, .stored, .earlyResult:
                break
            }
        }
        if hasCandidates { context.emit(.pathTimersDue) }
    }

    private func isOwn(_ address: SocketAddress) -> Bool {
        observedAddresses.contains(address)
            || address.port == listenPort
                && interfaces.contains { $0.addresses.contains(address.ip) }
    }

    /// Adds the published addresses of members that are not connected yet.
    mutating func contact(
        _ records: [RendezvousRecord], among peering: Peering, _ context: inout StepContext
    ) {
        let now = context.now.boot
        let connected = Set(peering.connected.map(\.bytes.prefix64)).union([node.bytes.prefix64])
        let members = Set(peering.known.all.keys.map(\.bytes.prefix64))
        let nonMembers = records.filter { !connected.contains($0.tag) }
        // A record outlives its node, whose uplink would pay for the hellos after every scan.
        var absences: [UInt64: Duration] = [:]
        for (id, member) in peering.known.all
        where !isMetered && paths.isAbsent(id) && paths.isMetered(id) {
            absences[id.bytes.prefix64] = now - member.lastPresent
        }
        for record in nonMembers {
            if !members.contains(record.tag), dht?.sightings.add(record, at: context.now) == true {
                requestMeetings(for: .nonMember, at: now)
            }
            let age: Duration = .seconds(context.now.wall.seconds - Int64(record.time))
            if let absence = absences[record.tag], age > absence { continue }
            let source: CandidateSource = absences[record.tag] == nil ? .member : .absentMember
            for address in record.endpoints {
                paths.addCandidate(address, source: source, at: now)
            }
        }
        if !nonMembers.isEmpty { context.emit(.pathTimersDue) }
    }

    /// Any node that responds inside the envelope is a member. Only the first few get a hello,
    /// because they know the others.
    private mutating func addCandidate(_ contact: NodeContact, at now: BootInstant) -> Bool {
        guard dht?.envelope != nil, isFullMesh else { return false }
        paths.addCandidate(contact.address, source: .member, at: now)
        return true
    }
}

/// The DHT as `status` shows it.
package struct DHTSummary: Sendable {
    package var mode: DHTMode
    package var status: DHTStatus
}
