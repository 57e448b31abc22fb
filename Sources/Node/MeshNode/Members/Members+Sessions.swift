import Cryptography
import Membership
import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

// The life of a session:
//   1. packets or frames wait for one, or the node wants one (Members+Search)
//   2. without a path the member is searched; with one a handshake begins
//   3. what comes of it changes the sessions that packet threads use, one result after the other
//   4. a usable session connects the member with the ledger and the founding (Members+Liveness)
extension Members {
    /// Packets wait for a session.
    func requestSession(withKey key: StaticPublicKey, _ context: inout StepContext) {
        if let member = nodesByKey[key] { requestSession(with: member, &context) }
    }

    /// Makes sure that a session with a member exists or is being made.
    func requestSession(with member: NodeID, _ context: inout StepContext) {
        guard let found = known[member] else { return }
        if found.endpoint == nil {
            context.emit(.memberMissing(member))
        } else {
            context.emit(.handshakeNeeded(member))
        }
    }

    /// - Parameter isPathConfirmed: something else was answered over the path a moment ago.
    mutating func beginHandshake(
        with member: NodeID, isPathConfirmed: Bool, _ context: inout StepContext
    ) {
        guard let key = known[member]?.certificate.staticKey else { return }
        var results: [TunnelAction] = []
        tunnels.connect(
            key, isWayConfirmed: isPathConfirmed, at: context.now, random: &context.random,
            into: &results)
        apply(results, &context)
    }

    mutating func receiveHandshake(
        _ datagram: [UInt8], from source: SocketAddress, _ context: inout StepContext
    ) {
        var results: [TunnelAction] = []
        tunnels.receive(
            datagram, from: source, at: context.now, random: &context.random, into: &results)
        apply(results, &context)
    }

    /// The first authenticated packet came in on a session.
    mutating func sessionConfirmed(_ localIndex: UInt32, _ context: inout StepContext) {
        var results: [TunnelAction] = []
        tunnels.sessionConfirmed(
            localIndex: localIndex, at: context.now, random: &context.random, into: &results)
        apply(results, &context)
    }

    mutating func runTunnelTimers(_ context: inout StepContext) {
        guard let due = tunnels.deadline, due <= context.now.boot else { return }
        var results: [TunnelAction] = []
        tunnels.timeout(at: context.now, random: &context.random, into: &results)
        apply(results, &context)
    }

    func apply(_ results: [TunnelAction], _ context: inout StepContext) {
        for result in results {
            switch result {
            case .reserveTimestamp(let stamp):
                context.act(.persist(.timestamp(stamp)))
            case .send(let datagram, let target):
                context.countSent(datagram.count, as: Members.name(ofTunnelDatagram: datagram))
                context.emit(.send(datagram, to: target))
            case .installSession, .useSession, .removeSession, .endpointChanged, .unreachable:
                context.emit(.tunnelChanged(result))
            case .dropped(let reason):
                context.drop("handshake \(reason)")
            }
        }
    }

    /// For people who look for the reason of traffic.
    private static func name(ofTunnelDatagram datagram: [UInt8]) -> String {
        switch datagram.first {
        case 1, 5: "handshake"
        case 2, 6: "handshake answer"
        case 3: "handshake cookie"
        default: "keepalive"
        }
    }

    /// Each change is followed after everything that came of the one before: frames leave by the path
    /// that the handshake came from.
    mutating func follow(_ change: TunnelAction, _ context: inout StepContext) {
        switch change {
        case .installSession(let key, let session):
            guard let member = nodesByKey[key] else { return }
            known[member]?.sessions.append(session)
            context.act(.forwardingChanged)
        case .useSession(let key, let session):
            guard let member = nodesByKey[key] else { return }
            known[member]?.sending = session
            context.act(.forwardingChanged)
            while let payload = known[member]?.waiting.popFirst() {
                sendSealed(payload, to: member, &context)
            }
            sessionBegan(with: member, &context)
        case .removeSession(let key, let index):
            guard let member = nodesByKey[key] else { return }
            known[member]?.retire(sessionWithIndex: index)
            context.act(.forwardingChanged)
            if known[member]?.sending?.localIndex == index {
                known[member]?.sending = nil
                disconnect(member, &context)
            }
        case .endpointChanged(let key, let address):
            tunnelHeard(key, from: address, &context)
        case .unreachable(let key):
            guard let member = nodesByKey[key] else { return }
            known[member]?.waiting.removeAll()
            context.log(.info, "member \(member.short) does not respond to handshakes")
            disconnect(member, &context)
            context.emit(.memberMissing(member, isForced: true))
        case .reserveTimestamp, .send, .dropped:
            break
        }
    }

    /// Forgets the sessions, the endpoint and the handshake timestamps of a member.
    mutating func resetTunnel(with member: NodeID, _ context: inout StepContext) {
        guard let key = known[member]?.certificate.staticKey else { return }
        var results: [TunnelAction] = []
        tunnels.removePeer(key, into: &results)
        configureTunnel(with: member)
        apply(results, &context)
        pathLost(to: member, &context)
    }

    /// Takes every session away from the packet threads, without notifying any member.
    mutating func dropAllSessions(_ context: inout StepContext) {
        for member in known.keys {
            known[member]?.sending = nil
            known[member]?.sessions = []
        }
        context.act(.forwardingChanged)
    }

    // MARK: - Paths

    /// An authenticated tunnel packet came from `address`.
    func tunnelHeard(
        _ key: StaticPublicKey, from address: SocketAddress, _ context: inout StepContext
    ) {
        guard let member = nodesByKey[key] else { return }
        context.emit(.tunnelHeard(member, from: address))
    }

    /// The tunnel has followed its member by itself; what the paths say counts.
    mutating func updateEndpoint(
        of member: NodeID, to path: SelectedPath?, _ context: inout StepContext
    ) {
        if let key = known[member]?.certificate.staticKey, let path {
            tunnels.setEndpoint(key, path.address)
            moveEndpoint(of: member, to: path.address, &context)
        }
        context.act(.forwardingChanged)
    }

    /// Packets to a member take another path from now on.
    mutating func pathSelected(
        _ path: SelectedPath, for member: NodeID, _ context: inout StepContext
    ) {
        guard let found = known[member] else { return }
        let address = path.address
        if found.endpoint != address {
            let kind =
                address.isRelayed
                ? "through a relay"
                : (address.isStream ? "over TCP at " : "at ") + "\(path.remote)"
            // Which of its addresses answers soonest changes often, and says nothing.
            let former = found.endpoint
            let isNews =
                address.isRelayed != (former?.isRelayed ?? false)
                || address.isStream != (former?.isStream ?? false)
            context.log(isNews ? .info : .debug, "member \(label(of: member)) is reachable \(kind)")
        }
        moveEndpoint(of: member, to: address, &context)
        tunnels.setEndpoint(found.certificate.staticKey, address)
        context.act(.forwardingChanged)
        if found.sending == nil, !found.waiting.isEmpty || wantsSession(with: member),
            found.suites != nil
        {
            requestSession(with: member, &context)
        }
    }

    /// The path to a member is gone, and no other one is known yet.
    mutating func pathLost(to member: NodeID, _ context: inout StepContext) {
        known[member]?.endpoint = nil
        context.act(.forwardingChanged)
        context.emit(.memberMissing(member))
    }

    /// Each packet thread reports a move once, and a search for that path may run already.
    private mutating func moveEndpoint(
        of member: NodeID, to address: SocketAddress, _ context: inout StepContext
    ) {
        guard known[member]?.endpoint != address else { return }
        known[member]?.endpoint = address
        known[member]?.segmentation.pathChanged()
        searchPathMTU(of: member, &context)
    }

    // MARK: - Introductions

    /// Reads the certificate that somebody showed.
    mutating func introduced(
        _ introduction: PeerIntroduction, _ context: inout StepContext
    ) {
        guard let certificate = try? MembershipCertificate(decoding: introduction.credential)
        else { return }
        admit(certificate, isHeard: true, &context)
    }

    /// Records what a member signed when it introduced itself.
    ///
    /// - Parameter path: the one that is selected now.
    mutating func recordIntroduction(
        _ introduction: PeerIntroduction, path: SelectedPath?, _ context: inout StepContext
    ) {
        let member = introduction.peer.node
        guard known[member] != nil else { return }
        recordSuites(of: member, introduction, &context)
        if known[member]?.endpoint == nil, let path {
            pathSelected(path, for: member, &context)
        }
        guard introduction.isProven else { return }
        if let roundTrip = introduction.roundTrip { known[member]?.roundTrip = roundTrip }
        if wantsSession(with: member) { requestSession(with: member, &context) }
    }

    /// Whether an introduction says what the member can do now. A hello may be a replay from before it
    /// changed, so only an answer to a question of ours replaces what is known.
    func isNews(_ introduction: PeerIntroduction) -> Bool {
        guard let member = known[introduction.peer.node] else { return false }
        return member.suites == nil || introduction.isProven
    }

    private mutating func recordSuites(
        of member: NodeID, _ introduction: PeerIntroduction, _ context: inout StepContext
    ) {
        if isNews(introduction) {
            recordCapabilities(introduction.capabilities, of: member, &context)
        }
        let suites = PacketSuites(rawValue: introduction.suites)
        guard known[member]?.suites != suites else { return }
        if known[member]?.suites != nil, !introduction.isProven {
            context.emit(.memberMissing(member, isForced: true))
            return
        }
        known[member]?.suites = suites
        configureTunnel(with: member)
    }

    /// Bits that this release does not know mean nothing.
    private mutating func recordCapabilities(
        _ capabilities: UInt32, of member: NodeID, _ context: inout StepContext
    ) {
        let propagates = capabilities & Members.propagatesMarks != 0
        if let found = known[member], found.propagatesMarks != propagates {
            known[member]?.propagatesMarks = propagates
            context.act(.forwardingChanged)
        }
        let routesPods = capabilities & Members.routesPods != 0
        if let found = known[member], found.routesPods != routesPods {
            known[member]?.routesPods = routesPods
            context.emit(.machinesChanged)
        }
        let joins = capabilities & Members.joinsPieces != 0
        guard known[member]?.joinsPieces != joins else { return }
        known[member]?.joinsPieces = joins
        if !joins { known[member]?.pathMTU = nil }
        context.act(.forwardingChanged)
        searchPathMTU(of: member, &context)
    }

    /// The capability bit of a node that joins pieces of packets and answers probes of paths.
    static let joinsPieces: UInt32 = 1
    /// That of a node that gives packets the congestion marks of their datagrams (RFC 6040).
    static let propagatesMarks: UInt32 = 16
    /// That of a node that knows routes to pods. Its facts say so, too, but a founding may be decided
    /// before they arrive.
    static let routesPods: UInt32 = 32
}
