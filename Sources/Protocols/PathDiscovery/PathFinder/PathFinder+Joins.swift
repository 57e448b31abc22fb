import MeshBase
import NetAddress

/// A hello or a welcome with valid signatures, from a node that is not accepted as a member.
package struct RejectedContact: Sendable {
    package let peer: PeerCredential
    /// The datagram's source, which only a welcome proves.
    package let address: SocketAddress
    /// The signed bytes, which any member can verify.
    package let body: [UInt8]
    let message: ContactMessage

    /// The encoded certificate.
    package var credential: [UInt8] { message.credential }
    /// The unverified admin log entries with which the sender claims to be a member.
    package var admissions: [[UInt8]] { message.admissions }
    package var suites: UInt8 { message.suites }
}

/// A member's response to the hello of a node that has not joined yet.
///
/// It is only a hint: any token holder that sees the hello can forge it.
///
///     size  field
///     16    the hello's transaction ID
///     1     reason
package enum JoinNotice: UInt8, Sendable, CaseIterable {
    /// A sponsor has the request, or it was forwarded to one.
    case forwarded = 1
    case noSponsor = 2
    case notYetValid = 3
    case expired = 4
    case usedUp = 5
    /// The token is closed, and the mesh has a cluster. The other notices are for invited nodes.
    case clusterExists = 6
}

/// First contact between nodes of which one cannot accept the other yet.
extension PathFinder {
    func report(_ contact: RejectedContact, _ kind: EnvelopeKind, _ context: inout PathContext) {
        guard clones.quietUntil == nil else { return }
        if kind == .hello {
            context.act(.helloRejected(contact))
        } else if firstContact.target(of: contact.message.transaction) != nil {
            context.act(.welcomeRejected(contact))
        }
    }

    /// Whether `body` has the layout of a hello. Verifies no signature.
    package static func isHello(_ body: [UInt8]) -> Bool { ContactMessage.isWellFormed(body) }

    /// Returns the certificate in a hello that a member forwarded, if all signatures are valid.
    package func credential(inHello body: [UInt8]) -> [UInt8]? {
        ContactMessage.decode(
            body, kind: .hello, meshID: configuration.meshID, verify: configuration.verifyCredential
        )?.message.credential
    }

    /// Responds to a hello with a datagram that is much smaller than the hello.
    package mutating func send(
        _ notice: JoinNotice, for hello: RejectedContact, _ context: inout PathContext
    ) {
        let body = hello.message.transaction + [notice.rawValue]
        let datagram = wire.sealContact(
            .joinNotice, body, as: "join notice", random: &context.random)
        context.act(.send(datagram, to: hello.address))
    }

    mutating func receiveJoinNotice(_ datagram: [UInt8], _ context: inout PathContext)
        throws(PathDropReason)
    {
        guard let body = configuration.keys.openContact(datagram) else { throw .unauthenticated }
        var reader = ByteReader(body)
        guard let transaction = try? reader.readBytes(ContactMessage.transactionCount),
            let notice = (try? reader.readByte()).flatMap(JoinNotice.init)
        else { throw .malformed }
        guard firstContact.isJoining == (notice != .clusterExists),
            let target = firstContact.target(of: transaction)
        else { throw .unexpected }
        if firstContact.isJoining { firstContact.record(notice, from: target, at: context.now) }
        context.act(.joinNotice(notice))
    }

    /// While this is set, the hellos to LAN addresses and to members that sent a notice continue
    /// indefinitely, because a sponsor may return at any time.
    package var isJoining: Bool {
        get { firstContact.isJoining }
        set { firstContact.isJoining = newValue }
    }

    /// Replaces the entries that prove this node's admission, and repeats the rejected hellos.
    package mutating func setAdmissions(_ entries: [[UInt8]], at now: BootInstant) {
        guard entries != wire.admissions else { return }
        wire.admissions = entries
        firstContact.retryNow(at: now)
    }

    /// Sends hellos to the source of a rejected hello.
    ///
    /// - Parameter isUrgent: skips the backoff. Two nodes must never set it for each other.
    package mutating func greet(_ hello: RejectedContact, isUrgent: Bool, at now: BootInstant) {
        retryHello(to: hello.address, at: now)
        if isUrgent { firstContact.retryNow(hello.address, at: now) }
    }

    /// Completes first contact with a node that has become a member since it sent `welcome`.
    package mutating func accept(_ welcome: RejectedContact, _ context: inout PathContext) {
        guard peers[welcome.peer.node] != nil else { return }
        if let target = firstContact.target(of: welcome.message.transaction) {
            firstContact.remove(target)
        }
        let peer = PeerCredential(node: welcome.peer.node, staticKey: welcome.peer.staticKey)
        apply(welcome.message, of: peer, from: welcome.address, roundTrip: nil, &context)
    }
}
