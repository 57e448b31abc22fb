import Cryptography
import MeshBase

/// The CPace key exchange of one session, with the code as the password.
struct PairingExchange: Sendable {
    private let cpace: CPace
    private let session: [UInt8]
    private let role: CPace.Role

    private static let channel = Array("edgevpn-swift pairing v1".utf8)

    /// - Parameters:
    ///   - session: the member's half of the session ID, followed by the new machine's.
    ///   - role: the member is the initiator.
    init(code: PairingCode, session: [UInt8], role: CPace.Role, random: inout SeededGenerator) {
        cpace = CPace(
            password: Array(code.digits.utf8), channel: PairingExchange.channel,
            session: session, randomness: SecretBytes(random.bytes32()))
        self.session = session
        self.role = role
    }

    var share: Bytes32 { Bytes32(cpace.share) ?? .zero }

    var commitment: Bytes32 { PairingExchange.commitment(to: share, session: session) }

    /// Returns the commitment that the new machine sends before it sees the member's share. It
    /// keeps a man in the middle from trying shares until the words match on both sides (RFC 6189
    /// section 4.4.1.1).
    static func commitment(to share: Bytes32, session: [UInt8]) -> Bytes32 {
        sha256(Array("edgevpn-swift pairing commitment".utf8) + session + share.bytes)
    }

    /// Derives the session keys. Returns `nil` if the peer's share is invalid.
    func keys(with peer: Bytes32) -> PairingKeys? {
        guard var key = cpace.sessionKey(with: peer.bytes, as: role) else { return nil }
        defer { zeroize(&key) }
        return PairingKeys(SecretBytes(copying: key.prefix(SecretBytes.count)))
    }
}

/// The keys that both sides derive from the exchange.
struct PairingKeys: Sendable {
    /// Equal on both sides unless there is a man in the middle.
    let words: String
    private let requests: SecretBytes
    private let answers: SecretBytes
    private let transcript: SecretBytes

    init(_ secret: SecretBytes) {
        requests = deriveKey(from: secret, label: "pairing requests")
        answers = deriveKey(from: secret, label: "pairing answers")
        transcript = deriveKey(from: secret, label: "pairing signature")
        words = PairingWords.text(
            of: deriveKey(from: secret, label: "pairing words").exposedCopy())
    }

    /// The bytes that the new machine signs with the key in the long code.
    var signedBytes: [UInt8] {
        Array("edgevpn-swift pairing signature v1".utf8) + transcript.exposedCopy()
    }

    func seal(_ request: PairingRequest, number: UInt32, session: [UInt8]) -> PairingMessage {
        .request(
            number: number,
            sealed: XChaCha20Poly1305.seal(
                request.encoded, key: requests, nonce: nonce(number), associatedData: session))
    }

    /// Call this once per request number. A retransmitted request gets the cached bytes.
    func seal(_ answer: PairingResponse, number: UInt32, session: [UInt8]) -> PairingMessage {
        .answer(
            number: number,
            sealed: XChaCha20Poly1305.seal(
                answer.encoded, key: answers, nonce: nonce(number), associatedData: session))
    }

    func openRequest(_ sealed: [UInt8], number: UInt32, session: [UInt8]) -> PairingRequest? {
        let bytes = XChaCha20Poly1305.open(
            sealed, key: requests, nonce: nonce(number), associatedData: session)
        return bytes.flatMap { try? PairingRequest(decoding: $0) }
    }

    func openResponse(_ sealed: [UInt8], number: UInt32, session: [UInt8]) -> PairingResponse? {
        let bytes = XChaCha20Poly1305.open(
            sealed, key: answers, nonce: nonce(number), associatedData: session)
        return bytes.flatMap { try? PairingResponse(decoding: $0) }
    }

    private func nonce(_ number: UInt32) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(number)
        writer.pad(to: XChaCha20Poly1305.nonceCount)
        return writer.bytes
    }
}
