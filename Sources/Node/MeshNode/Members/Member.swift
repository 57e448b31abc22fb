import Membership
import MeshBase
import NetAddress
import WireGuard

/// Another node of the mesh, known by its certificate.
package struct Member: Sendable {
    package var certificate: MembershipCertificate
    package var state: MemberState = .unknown
    /// When it was last known to be there, or heard of first.
    var lastPresent = BootInstant.zero

    // What its machine says in the ledger
    package var record: MachineRecord?
    package var facts = MachineFacts()
    var address: AssignedAddress?

    // What it signed when it introduced itself
    /// The packet suites that it speaks; `nil` before.
    var suites: PacketSuites?
    /// Whether it puts together packets that come in two pieces.
    package var joinsPieces = false
    /// Whether it gives packets the congestion marks of the datagrams that they came in.
    var propagatesMarks = false
    /// Whether its hello says that it knows routes to pods.
    var routesPods = false

    // Its tunnel
    /// Where datagrams to it go.
    package var endpoint: SocketAddress?
    /// The session that packets to it use.
    package var sending: TransportSession?
    /// Every session on which it may send to us, oldest first.
    package var sessions: [TransportSession] = []
    /// Whether the ledger and the founding may talk to it now.
    package var isConnected = false
    package var roundTrip: Duration?
    /// Control frames that wait for a session, oldest first.
    var waiting = BoundedDeque<[UInt8]>(capacity: Member.waitingLimit)
    /// What the path to it carries; `nil` before a session.
    var pathMTU: PathMTUSearch?
    var segmentation = SegmentationCheck()
    /// Bytes of sessions that are gone.
    private var retiredTraffic = Traffic()

    /// Enough for every core to say what it has to say at once; cores repeat what is lost.
    static let waitingLimit = 64

    init(certificate: MembershipCertificate, at now: BootInstant) {
        self.certificate = certificate
        lastPresent = now
    }

    /// Whether it is there, as far as the mesh knows.
    var isPresent: Bool { state == .alive || state == .suspect }

    /// The IPv4 address that it has in the mesh after all claims are resolved.
    package var ipv4: IPAddress? { address?.ipv4 }

    /// Forgets a session but not what it carried.
    mutating func retire(sessionWithIndex index: UInt32) {
        for session in sessions where session.localIndex == index {
            retiredTraffic = retiredTraffic + Traffic(session.activity)
        }
        sessions.removeAll { $0.localIndex == index }
    }

    /// Everything that went through the tunnel since the node started.
    var traffic: Traffic {
        sessions.reduce(retiredTraffic) { $0 + Traffic($1.activity) }
    }

    /// When tunnel data last passed; `nil` without a session.
    var activity: PathActivity? {
        guard sending != nil else { return nil }
        var result = PathActivity()
        for session in sessions {
            let activity = session.activity
            result.sent = [result.sent, activity.lastDataSent].compactMap { $0 }.max()
            result.received = [result.received, activity.lastReceived].compactMap { $0 }.max()
        }
        return result
    }
}

/// When data last went to and came from a member.
struct PathActivity {
    var sent: BootInstant?
    var received: BootInstant?
}

/// Bytes of tunnel datagrams in both directions.
struct Traffic: Sendable {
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
    func fingerprint(into fingerprint: inout Fingerprint) {
        fingerprint.mix(certificate.encode())
        fingerprint.mix(record?.encode() ?? [])
        fingerprint.mix(facts.encoded)
        fingerprint.mix(UInt64(state.rawValue))
        fingerprint.mix(isConnected)
        fingerprint.mix(UInt64(sending?.localIndex ?? 0))
        for session in sessions { fingerprint.mix(UInt64(session.localIndex)) }
        fingerprint.mix(endpoint?.description ?? "-")
        pathMTU?.fingerprint(into: &fingerprint)
        segmentation.fingerprint(into: &fingerprint)
        fingerprint.mix(joinsPieces)
        fingerprint.mix(propagatesMarks)
        fingerprint.mix(routesPods)
        fingerprint.mix(ipv4?.description ?? "-")
        fingerprint.mix(address?.provenAt)
        for frame in waiting.elements { fingerprint.mix(frame) }
    }
}

extension [NodeID: Member] {
    /// Whether everybody who may read what this node writes understands `release`.
    ///
    /// Members that are not there do not count, so the answer can become `false` again when one
    /// returns: ask each time, and write the earlier form then.
    func allUnderstand(_ release: ProtocolRelease, at now: BootInstant) -> Bool {
        values.allSatisfy { member in
            if member.facts.release >= release { return true }
            return switch member.state {
            case .alive, .suspect: false
            case .dead, .left: true
            case .unknown: now - member.lastPresent > Members.meetingTime
            }
        }
    }
}
