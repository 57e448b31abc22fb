import Membership
import MeshBase
import NetAddress
import PathDiscovery

/// The path that packets to a member take.
struct SelectedPath: Sendable {
    /// Of a network, or one that stands for a relay, a stream or another port.
    let address: SocketAddress
    /// Where that leads.
    let remote: SocketAddress
}

/// Paths to members: what is known of addresses goes in, what packets should do comes out.
extension Reachability {
    func apply(_ results: [PathAction], _ context: inout StepContext) {
        for result in results {
            switch result {
            case .send(let datagram, let target):
                send(datagram, to: target, &context)
            case .sendShort(let datagram, let target, let hops):
                context.act(.sendShort(datagram, to: target, hops: hops))
            case .socket(let command):
                context.act(.socket(command))
            case .selected(let member, let address):
                let path = SelectedPath(address: address, remote: paths.remote(of: address))
                context.emit(.pathSelected(path, to: member))
            case .pathLost(let member):
                context.emit(.pathLost(to: member))
            case .channelsChanged:
                context.act(.forwardingChanged)
            case .introduced(let introduction):
                context.emit(.introduced(introduction))
            case .keyProven(let member):
                context.emit(.keyProven(member))
            case .message(let member, let body):
                context.emit(.messageReceived(body, from: member))
            case .dropped(let reason):
                context.drop("envelope \(reason.rawValue)")
            }
        }
    }

    // MARK: - Time

    /// Runs the timers of paths if they are due.
    func checkPathTimers(_ context: inout StepContext) {
        if let due = paths.deadline, due <= context.now.boot { context.emit(.pathTimersDue) }
    }

    /// Decides about every path that is due, by the traffic on it.
    mutating func runPathTimers(
        among members: [NodeID: Member], _ context: inout StepContext
    ) {
        let now = context.now.boot
        for member in paths.membersDue(at: now) {
            recordActivity(of: member, members[member]?.activity)
        }
        var results: [PathAction] = []
        paths.timeout(at: now, random: &context.random, into: &results)
        apply(results, &context)
    }

    private mutating func recordActivity(of member: NodeID, _ activity: PathActivity?) {
        guard let activity else { return }
        paths.recordTraffic(with: member, sent: activity.sent, received: activity.received)
    }

    // MARK: - Members

    /// Looks for a member wherever it may be.
    ///
    /// - Parameter isForced: has it introduce itself again, also where it answers.
    mutating func search(
        for member: NodeID, at addresses: [SocketAddress], isForced: Bool,
        _ context: inout StepContext
    ) {
        let now = context.now.boot
        paths.keepAlive(member, candidates: addresses, at: now)
        paths.search(for: member, at: addresses, isForced: isForced, at: now)
        context.emit(.pathTimersDue)
    }

    /// Keeps the paths to a member working for a while.
    mutating func maintainPath(
        to member: NodeID, candidates: [SocketAddress] = [], at now: BootInstant
    ) {
        paths.keepAlive(member, candidates: candidates, at: now)
    }

    /// An authenticated tunnel packet of a member came from `address`.
    mutating func tunnelHeard(
        _ member: NodeID, from address: SocketAddress, _ activity: PathActivity?,
        _ context: inout StepContext
    ) {
        guard !paths.leadsThroughMesh(address) else { return }
        recordActivity(of: member, activity)
        var results: [PathAction] = []
        paths.recordPacket(
            of: member, from: address, at: context.now.boot, random: &context.random, into: &results
        )
        apply(results, &context)
    }

    /// Whether the path in use answered a moment ago, and has answered everything since.
    func isPathConfirmed(to member: NodeID, at now: BootInstant) -> Bool {
        paths.isConfirmed(member, at: now)
    }

    /// Whether packets to the address would leave by the mesh.
    func leadsThroughMesh(_ address: SocketAddress) -> Bool { paths.leadsThroughMesh(address) }

    /// The path that is in use to a member now.
    func selectedPath(to member: NodeID) -> SelectedPath? {
        paths.address(of: member).map {
            SelectedPath(address: $0, remote: paths.remote(of: $0))
        }
    }

    /// Keeps the paths on which members probe each other and send packets.
    ///
    /// - Parameters:
    ///   - watched: whom the failure detector probes.
    ///   - inUse: to whom packets went lately.
    mutating func maintainPaths(
        watched: [NodeID], inUse: [NodeID: Member], at now: BootInstant
    ) {
        for member in watched where paths.address(of: member) != nil {
            paths.keepAlive(member, candidates: [], at: now)
        }
        for (member, found) in inUse {
            paths.keepAlive(member, candidates: found.record?.endpoints ?? [], at: now)
        }
    }

    /// Sends a message to a member outside of its tunnel.
    mutating func sendMessage(
        _ body: [UInt8], to member: NodeID, _ context: inout StepContext
    ) {
        var results: [PathAction] = []
        paths.send(body, to: member, random: &context.random, into: &results)
        apply(results, &context)
    }

    mutating func admit(_ certificate: MembershipCertificate) {
        members.insert(certificate.nodeID)
        openMessages(of: certificate)
    }

    /// Takes messages of a certificate's holder, who may be no member.
    mutating func openMessages(of certificate: MembershipCertificate) {
        paths.admit(PeerCredential(certificate))
    }

    /// Whether a member has shown that it has the tunnel key in its certificate.
    func provesKey(_ member: NodeID) -> Bool { paths.provesKey(member) }

    /// Refuses these certificates from now on.
    mutating func revoke(_ revoked: RevocationList, _ context: inout StepContext) {
        var results: [PathAction] = []
        paths.forget(node, verifyingWith: token.credentialVerifier(revoked), into: &results)
        apply(results, &context)
    }

    /// Shows another certificate of this machine from now on.
    mutating func introduceWith(_ certificate: MembershipCertificate) {
        paths.setCredential(certificate.encode())
    }

    mutating func forget(_ member: NodeID, _ context: inout StepContext) {
        members.remove(member)
        connected.remove(member)
        var results: [PathAction] = []
        paths.remove(member, into: &results)
        apply(results, &context)
    }

    // MARK: - Networks

    /// The addresses of this machine's own networks changed.
    mutating func localEndpointsChanged(
        _ endpoints: [SocketAddress], _ context: inout StepContext
    ) {
        var results: [PathAction] = []
        paths.networkChanged(
            local: endpoints, at: context.now.boot, random: &context.random, into: &results)
        apply(results, &context)
    }

    /// Others see this machine elsewhere, and what led to them may lead nowhere now.
    mutating func defaultRouteChanged(_ context: inout StepContext) {
        context.log(.info, "this machine's outbound network path changed")
        context.emit(.defaultRouteChanged)
        var results: [PathAction] = []
        paths.defaultRouteChanged(at: context.now.boot, random: &context.random, into: &results)
        apply(results, &context)
    }

    /// A stream or an extra UDP socket opened or closed.
    mutating func handle(_ event: SocketEvent, _ context: inout StepContext) {
        var results: [PathAction] = []
        paths.handle(event, at: context.now.boot, random: &context.random, into: &results)
        apply(results, &context)
        context.emit(.pathTimersDue)
    }

    /// Tries addresses that the user named.
    mutating func addConfigured(_ addresses: [SocketAddress], _ context: inout StepContext) {
        for address in addresses {
            paths.addCandidate(address, source: .configured, at: context.now.boot)
        }
        addMemberNodes(addresses, at: context.now.boot)
        context.emit(.pathTimersDue)
    }

    /// Tries the addresses that an earlier run remembered; see ``Members/peerCache``.
    mutating func addCached(_ bytes: [UInt8], at now: BootInstant) {
        for address in PeerCache.decode(bytes) {
            paths.addCandidate(address, source: .cache, at: now)
        }
    }
}
