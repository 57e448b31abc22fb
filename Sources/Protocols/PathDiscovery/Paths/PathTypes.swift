import Cryptography
import MeshBase
import NetAddress

/// What a ``PathFinder`` knows from the start.
package struct PathConfiguration: Sendable {
    /// 16 bytes that name the mesh; part of every signature.
    package var meshID: [UInt8]
    package var keys: ContactKeys
    package var admissionSecret: SecretBytes
    package var node: NodeID
    package var signingKey: SigningKey
    package var staticKey: StaticPrivateKey
    /// The own membership certificate, encoded.
    package var credential: [UInt8]
    /// One bit per packet suite that this node speaks.
    package var suites: UInt8
    package var capabilities: UInt32
    /// Drawn at start: tells restarts apart in replay windows.
    package var bootNonce: UInt64
    /// Sent to a twin in identity claims.
    package var hostname = ""
    /// Whether somebody executes ``SocketCommand``.
    package var canOpenSockets = false
    /// Checks an encoded certificate to the mesh root; pure.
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

    /// The key of member messages with `peer`: the static-static secret and the admission secret.
    func pairKey(with peer: StaticPublicKey) -> SecretBytes? {
        guard let shared = staticKey.sharedSecret(with: peer) else { return nil }
        var context = shared.exposedCopy()
        defer { zeroize(&context) }
        let own = staticKey.publicKey
        context += min(own, peer).bytes.bytes + max(own, peer).bytes.bytes
        return deriveKey(from: admissionSecret, label: "member messages", context: context)
    }
}

/// Where a candidate address came from, weakest first; it decides how many hellos go there.
package enum CandidateSource: Int, Comparable, Sendable {
    /// Another member named it.
    case member
    /// Remembered from an earlier run.
    case cache
    /// Announced on the local network.
    case lan
    /// Given by the user or the token.
    case configured

    package static func < (lhs: CandidateSource, rhs: CandidateSource) -> Bool {
        lhs.rawValue < rhs.rawValue
    }

    /// Hellos until the address is forgotten; `nil` means never.
    var helloLimit: Int? {
        switch self {
        case .member, .lan: 8
        case .cache: 12
        case .configured: nil
        }
    }

    /// 0.2 s, doubled after every hello, at most 10 s.
    func pause(afterHello count: Int) -> Duration {
        .milliseconds(min(10_000, 200 << min(count - 1, 10)))
    }
}

/// What a ``PathFinder`` wants done, in order.
package enum PathAction: Sendable {
    /// To an address of a network, or to a virtual one (``SocketAddress/isVirtual``).
    case send([UInt8], to: SocketAddress)
    /// Never beyond so many hops: it opens the own NAT and does not reach the other one.
    case sendShort([UInt8], to: SocketAddress, hops: UInt8)
    case socket(SocketCommand)
    /// Packets to a member take this path from now on.
    case selected(NodeID, SocketAddress)
    /// The path to a member led through the mesh itself, and no other one is known yet.
    case pathLost(NodeID)
    /// ``PathFinder/forwardedChannels`` or ``PathFinder/relayedChannels`` changed.
    case channelsChanged
    /// A member showed its certificate.
    case introduced(PeerIntroduction)
    /// Somebody who showed a certificate sealed a message under the tunnel key in it, for the first time.
    case keyProven(NodeID)
    /// A member's sealed message, authenticated and not a replay.
    case message(from: NodeID, [UInt8])
    case dropped(PathDropReason)
}

package struct PeerIntroduction: Sendable {
    package let peer: PeerCredential
    /// The encoded certificate.
    package let credential: [UInt8]
    package let suites: UInt8
    package let capabilities: UInt32
    package let address: SocketAddress
    /// Whether the address answered something fresh; a hello alone may be a replay.
    package let isProven: Bool
    package let roundTrip: Duration?
}

package enum PathDropReason: String, Error, CaseIterable {
    case malformed, unauthenticated, unexpected, replayed, ownMessage, rateLimited
}
