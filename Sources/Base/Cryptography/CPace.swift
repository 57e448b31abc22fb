import CSodium
import MeshBase

/// One side of a key exchange that succeeds only between holders of the same password, and lets nobody try
/// more than one password a run: CPace in the roles of initiator and responder, with the suite
/// CPACE-RISTR255-SHA512 (draft-irtf-cfrg-cpace-21).
package struct CPace: Sendable {
    package enum Role: Sendable {
        case initiator, responder
    }

    private static let suite = "CPaceRistretto255"
    /// Bytes that SHA-512 takes in at once.
    private static let hashBlock = 128
    private static let shareCount = 32

    /// What the other side is sent: a group element of 32 bytes.
    package let share: [UInt8]
    private let scalar: SecretBytes
    private let session: [UInt8]

    /// - Parameters:
    ///   - channel: both sides' names, or what else must be equal (CI).
    ///   - session: drawn anew for each run, by both sides (sid).
    ///   - randomness: 32 bytes that nobody else knows.
    package init(
        password: [UInt8], channel: [UInt8], session: [UInt8], randomness: SecretBytes
    ) {
        self.session = session
        var number = randomness.exposedCopy()
        defer { zeroize(&number) }
        // Numbers of 252 bits (section 7.3 of the draft).
        number[31] &= 0x0F
        scalar = SecretBytes(copying: number)
        let base = CPace.generator(password: password, channel: channel, session: session)
        // Only a number of zero fails; the other side refuses the share that is left then.
        share = CPace.multiply(scalar, base) ?? [UInt8](repeating: 0, count: CPace.shareCount)
    }

    /// The key of this run (ISK), 64 bytes.
    ///
    /// - Parameters:
    ///   - peer: the other side's share.
    ///   - ownData: what went along with the own share, and `peerData` with the other one.
    /// - Returns: `nil` when the share is no element of the group, or the neutral one.
    package func sessionKey(
        with peer: [UInt8], as role: Role, ownData: [UInt8] = [], peerData: [UInt8] = []
    ) -> [UInt8]? {
        guard peer.count == CPace.shareCount, var secret = CPace.multiply(scalar, peer) else {
            return nil
        }
        defer { zeroize(&secret) }
        let label = Array("\(CPace.suite)_ISK".utf8)
        var material = CPace.joined([label, session, secret])
        defer { zeroize(&material) }
        let own = CPace.joined([share, ownData])
        let others = CPace.joined([peer, peerData])
        switch role {
        case .initiator: material += own + others
        case .responder: material += others + own
        }
        return sha512(material)
    }

    private static func generator(password: [UInt8], channel: [UInt8], session: [UInt8])
        -> [UInt8]
    {
        let label = Array(suite.utf8)
        let used = joined([label, password]).count + 1
        // The password has the first block of the hash for itself.
        let padding = [UInt8](repeating: 0, count: max(hashBlock, used)).dropFirst(used)
        let text = joined([label, password, Array(padding), channel, session])
        var point = [UInt8](repeating: 0, count: shareCount)
        crypto_core_ristretto255_from_hash(&point, sha512(text))
        return point
    }

    private static func multiply(_ scalar: SecretBytes, _ point: [UInt8]) -> [UInt8]? {
        startSodium()
        var product = [UInt8](repeating: 0, count: shareCount)
        let status = scalar.withBytes { crypto_scalarmult_ristretto255(&product, $0, point) }
        return status == 0 ? product : nil
    }

    /// Each part behind its length in LEB128 (`lv_cat` of the draft).
    private static func joined(_ parts: [[UInt8]]) -> [UInt8] {
        var result: [UInt8] = []
        for part in parts {
            var length = part.count
            while length > 127 {
                result.append(UInt8(length & 127) | 128)
                length >>= 7
            }
            result.append(UInt8(length))
            result += part
        }
        return result
    }
}

private func sha512(_ bytes: [UInt8]) -> [UInt8] {
    var output = [UInt8](repeating: 0, count: 64)
    crypto_hash_sha512(&output, bytes, UInt64(bytes.count))
    return output
}
