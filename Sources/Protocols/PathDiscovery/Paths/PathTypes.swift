import Cryptography
import MeshBase
import NetAddress

/// The startup configuration of a ``PathFinder``.
package struct PathConfiguration: Sendable {
    /// The 16-byte mesh ID, covered by every signature.
    package var meshID: [UInt8]
    package var keys: ContactKeys
    package var admissionSecret: SecretBytes
    package var node: NodeID
    package var signingKey: SigningKey
    package var staticKey: StaticPrivateKey
    /// This node's encoded membership certificate.
    package var credential: [UInt8]
    /// One bit per packet suite that this node supports.
    package var suites: UInt8
    package var capabilities: UInt32
    /// Generated at startup, so that replay windows can distinguish restarts.
    package var bootNonce: UInt64
    /// Sent to a clone in identity claims.
    package var hostname = ""
    /// Whether the caller executes each ``SocketCommand``.
    package var canOpenSockets = false
    /// Verifies an encoded certificate against the admin key. Must be a pure function.
    package var verifyCredential: @Sendable ([UInt8]) -> PeerCredential?

    package init(
        meshID: [UInt8], discoverySecret: SecretBytes, admissionSecret: SecretBytes,
        signingKey: SigningKey, staticKey: StaticPrivateKey, credential: [UInt8], suites: UInt8,
        capabilities: UInt32, bootNonce: UInt64,
        verifyCredential: @escaping @Sendable ([UInt8]) -> PeerCredential?
    ) {
        self.meshID = meshID
        keys = ContactKeys(discoverySecret: discoverySecret)
        self.admissionSecret = admissionSecret
        node = signingKey.publicKey
        self.signingKey = signingKey
        self.staticKey = staticKey
        self.credential = credential
        self.suites = suites
        self.capabilities = capabilities
        self.bootNonce = bootNonce
        self.verifyCredential = verifyCredential
    }

    /// Derives the key for member messages with `peer` from the static-static secret and the
    /// admission secret.
    func pairKey(with peer: StaticPublicKey) -> SecretBytes? {
        guard let shared = staticKey.sharedSecret(with: peer) else { return nil }
        var context = shared.exposedCopy()
        defer { zeroize(&context) }
        let own = staticKey.publicKey
        context += min(own, peer).bytes.bytes + max(own, peer).bytes.bytes
        return deriveKey(from: admissionSecret, label: "member messages", context: context)
    }
}

/// The origin of a candidate address, lowest priority first. It determines how many hellos are
/// sent.
package enum CandidateSource: Int, Comparable, Sendable {
    /// An address of a member that has been dead for a while.
    case absentMember
    /// Reported by another member.
    case member
    /// Cached from a previous run.
    case cache
    /// Announced on the local network.
    case lan
    /// Given by the user or the token.
    case configured

    package static func < (lhs: CandidateSource, rhs: CandidateSource) -> Bool {
        lhs.rawValue < rhs.rawValue
    }

    /// The number of hellos before the address is dropped; `nil` means unlimited.
    var helloLimit: Int? {
        switch self {
        case .absentMember: 1
        case .member, .lan: 8
        case .cache: 12
        case .configured: nil
        }
    }

    /// 0.2 s, doubled after every hello, at most 10 s.
    func pause(afterHello count: Int) -> Duration {
        // The welcome is accepted only until the next hello would be due.
        if self == .absentMember { return .seconds(3) }
        // A configured peer that starts late must learn of the cluster before it may bootstrap one.
        let limit = self == .configured ? 5_000 : 10_000
        return .milliseconds(min(limit, 200 << min(count - 1, 10)))
    }
}

/// An action that the caller of a ``PathFinder`` must perform, in order.
package enum PathAction: Sendable {
    /// Send to a real or virtual address (``SocketAddress/isVirtual``).
    case send([UInt8], to: SocketAddress)
    /// Send with a low TTL, to open the local NAT without reaching the remote one.
    case sendWithTTL([UInt8], to: SocketAddress, hops: UInt8)
    case socket(SocketCommand)
    /// The selected path to a member changed.
    case selected(NodeID, SocketAddress)
    /// The path to a member looped through the mesh, and no other is known yet.
    case pathLost(NodeID)
    /// The selected path to a member stopped responding.
    case pathBroke(NodeID)
    /// A member responds again, after none of its paths did.
    case pathRecovered(NodeID)
    /// The selected path to a member responds to probes, but does not carry the tunnel.
    case pathFiltered(NodeID, SocketAddress)
    /// Send a probe inside the member's tunnel to this address, and pass the ID of its response to
    /// ``PathFinder/tunnelResponded(_:to:_:)``.
    case probeTunnel(NodeID, at: SocketAddress, id: UInt32)
    /// Publish this node's request to the nodes that it has no path to.
    case signal(MeetingRequest)
    /// Ask DHT nodes for this extra socket's external address, and pass it to
    /// ``PathFinder/recordObserved(_:ofSocket:at:)``.
    case observeSocket(UInt32)
    /// A configured peer does not respond, so its hostname may have a new address.
    case resolveConfigured
    /// ``PathFinder/forwardedChannels`` or ``PathFinder/relayedChannels`` changed.
    case channelsChanged
    /// A member presented its certificate.
    case introduced(PeerIntroduction)
    /// A node that is not a member signed a hello or a welcome, which gets no response.
    case rejected(credential: [UInt8], from: SocketAddress)
    /// Follows `rejected` for a hello.
    case helloRejected(RejectedContact)
    /// Follows `rejected` for a welcome that responds to this node's hello.
    case welcomeRejected(RejectedContact)
    /// A member reported why this node has not joined yet.
    case joinNotice(JoinNotice)
    /// A peer proved possession of the tunnel key in its certificate for the first time.
    case keyProven(NodeID)
    /// A member proved that it has restarted.
    case restarted(NodeID)
    /// A member's sealed message, authenticated and not a replay.
    case message(from: NodeID, [UInt8])
    case dropped(PathDropReason)
}

package typealias PathContext = CoreContext<BootInstant, PathAction>

package struct PeerIntroduction: Sendable {
    package let peer: PeerCredential
    /// The encoded certificate.
    package let credential: [UInt8]
    package let suites: UInt8
    package let capabilities: UInt32
    package let address: SocketAddress
    /// Whether the address responded to a fresh request. A hello alone may be a replay.
    package let isProven: Bool
}

package enum PathDropReason: String, Error, CaseIterable {
    case malformed, unauthenticated, unexpected, replayed, ownMessage, rateLimited
}

/// Why a path serves only until a better one responds.
package enum Detour: String, Hashable, Sendable {
    /// It may be metered.
    case standbyUplink = "uplink"
    /// That VPN may in turn choose a path through the mesh, and the loop stops both.
    case anotherVPN = "vpn"
}
