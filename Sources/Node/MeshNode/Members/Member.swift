import Ledger
import Membership
import MeshBase
import NetAddress
import WireGuard

/// Another node of the mesh, known by its certificate.
package struct Member: Sendable {
    package var certificate: MembershipCertificate
    package var state: MemberState = .unknown
    /// When the member was last known to be present, or was first learned.
    package internal(set) var lastPresent = BootInstant.zero

    // From the member's ledger entries
    package var record: MachineRecord?
    package var facts = MachineFacts()
    var hardware: HardwareProof?
    var address: AssignedAddress?

    // From the member's signed introduction
    /// The cipher suites that the member supports; `nil` until its introduction.
    var suites: PacketSuites?
    /// Whether the member reassembles packets that are split into two fragments.
    package var reassemblesFragments = false
    /// Whether the member copies ECN marks from outer datagrams to inner packets.
    var propagatesECN = false

    // Tunnel state
    /// The destination of datagrams to the member.
    package var endpoint: SocketAddress?
    /// Increases when the packet threads must apply `endpoint` again, because they have roamed.
    var endpointRevision: UInt32 = 0
    /// The session for outgoing packets.
    package var sending: TransportSession?
    /// All sessions that are valid for incoming packets, oldest first.
    package var sessions: [TransportSession] = []
    /// Whether the ledger and bootstrap protocols send to the member. A neighbor stays connected when
    /// its idle session expires, and the next frame starts a handshake.
    package var isConnected = false
    /// Whether the ledger skips this connected member, to save traffic on a metered link.
    var isReplicationPaused = false
    /// Whether packets are waiting for a session.
    var hasQueuedPackets = false
    /// When a packet or a control frame last began to wait for a session.
    var queuedAt: BootInstant = .zero
    /// When a packet thread last requested a session for an IP packet.
    var packetQueuedAt: BootInstant?
    /// When a packet thread last sampled a packet that did not use one of the datastore's ports.
    var applicationPacketAt: BootInstant?
    /// When a control frame was last sent that something waits for.
    var requestSentAt: BootInstant?
    /// When a long-absent neighbor is next searched for.
    var nextSearch = BootInstant.zero
    /// When a rekey was last reported for getting no response.
    var rekeyFailedAt: BootInstant = .zero
    /// Whether ``pathMTU`` has searched the current path.
    var isPathMeasured = false
    /// The time of the latest sent data that a poll has noticed.
    var lastDataSeen: BootInstant?
    /// Control frames that wait for a session, oldest first.
    var waiting = BoundedDeque<[UInt8]>(capacity: Member.waitingLimit)
    /// The path MTU search; `nil` until there is a session.
    var pathMTU: PathMTUSearch?
    var segmentation = SegmentationCheck()
    /// Bytes counted on closed sessions.
    private var retiredTraffic = Traffic()

    /// Enough for a burst from every protocol. The protocols retransmit dropped frames.
    static let waitingLimit = 64

    package init(certificate: MembershipCertificate, at now: BootInstant) {
        self.certificate = certificate
        lastPresent = now
    }

    /// Whether packets or control frames wait for a session.
    package var hasQueuedTraffic: Bool { hasQueuedPackets || !waiting.isEmpty }

    /// Whether traffic has waited for longer than a handshake is tried. Without a path, none begins.
    func hasExpiredTraffic(at now: BootInstant) -> Bool {
        hasQueuedTraffic && now - queuedAt > WireGuardSpecification.rekeyAttemptTime
    }

    mutating func dropQueuedTraffic() {
        waiting.removeAll()
        hasQueuedPackets = false
    }

    /// When an application last sent the member a packet, with or without a session.
    var lastPacket: BootInstant? { later(packetQueuedAt, latest(\.lastPacketSent)) }

    func wasSentPacket(within age: Duration, at now: BootInstant) -> Bool {
        lastPacket.map { now - $0 < age } ?? false
    }

    /// Whether the member is alive or suspect.
    var isPresent: Bool { state == .alive || state == .suspect }

    /// Whether the member is present, or has not been seen since this node started.
    var mayBePresent: Bool { isPresent || state == .unknown }

    /// The member's mesh IPv4 address after conflict resolution.
    package var ipv4: IPAddress? { address?.ipv4 }

    /// The member's mesh addresses, IPv4 first.
    var addresses: [IPAddress] { [ipv4, certificate.ipv6].compactMap { $0 } }

    /// Removes a session but keeps its byte counts.
    mutating func retire(sessionWithIndex index: UInt32) {
        for session in sessions where session.localIndex == index {
            retiredTraffic = retiredTraffic + Traffic(session.activity)
        }
        sessions.removeAll { $0.localIndex == index }
    }

    /// Total tunnel traffic since the node started.
    var traffic: Traffic {
        sessions.reduce(retiredTraffic) { $0 + Traffic($1.activity) }
    }

    /// Returns the latest such time of all sessions; `nil` if no session can send.
    func latest(_ time: (SessionActivity) -> BootInstant?) -> BootInstant? {
        sending == nil ? nil : sessions.reduce(nil) { later($0, time($1.activity)) }
    }

    /// When an authenticated packet last arrived.
    var lastReply: BootInstant? { latest(\.lastReceived) }

    /// When a packet or a request was last sent.
    var lastDemand: BootInstant? {
        sending == nil ? nil : later(requestSentAt, latest(\.lastPacketSent))
    }
}

/// Bytes of tunnel datagrams in both directions.
struct Traffic: Equatable, Sendable {
    var received: UInt64 = 0
    var sent: UInt64 = 0

    init() {}

    init(_ activity: SessionActivity) {
        received = activity.bytesReceived
        sent = activity.bytesSent
    }

    static func + (first: Traffic, second: Traffic) -> Traffic {
        var sum = first
        sum.received &+= second.received
        sum.sent &+= second.sent
        return sum
    }
}

extension Member {
    /// Whether the member's facts state a release that this one does not support.
    package var isOutdated: Bool { facts.release != .unnumbered && !facts.areKnown }
}

extension [NodeID: Member] {
    /// Whether an entry is still valid, given its bucket's lifetime and its owner's liveness.
    package func isValid(_ entry: LedgerEntry, at now: BootInstant) -> Bool {
        guard let lifetime = BucketPolicy.of(entry.bucket).lifetime, let owner = self[entry.owner]
        else { return true }
        return owner.isPresent || now - owner.lastPresent <= lifetime
    }

    /// Whether the facts of every member that may be present have arrived.
    func areFactsComplete(at now: BootInstant) -> Bool {
        values.allSatisfy { member in
            if member.facts.areKnown { return true }
            return switch member.state {
            case .alive, .suspect: false
            case .dead, .left: true
            case .unknown: now - member.lastPresent > Peering.discoveryTimeout
            }
        }
    }
}
