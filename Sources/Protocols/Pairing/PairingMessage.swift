import MeshBase

/// A message of the pairing protocol (docs/development/protocols/pairing.md).
enum PairingMessage: Hashable, Sendable {
    /// From the member: searches for a machine whose code starts with `locator`.
    case find(locator: [UInt8])
    /// The new machine's half of the session ID, and a commitment to its share.
    case offer(nonce: [UInt8], commitment: Bytes32)
    /// The member's share.
    case share(Bytes32)
    /// The machine's share.
    case reveal(Bytes32)
    /// An encrypted request from the member.
    case request(number: UInt32, sealed: [UInt8])
    /// The new machine's encrypted response to the request with this number.
    case answer(number: UInt32, sealed: [UInt8])
    /// From the new machine: the code was wrong, and this many guesses are left.
    case refusal(guessesLeft: UInt8)

    static let magic: [UInt8] = [0xEF, 0x57]
    static let version: UInt8 = 1
    static let sessionCount = 16
    /// The size of an offer. `find` is padded to it to prevent amplification.
    private static let findSize = 68

    private var kind: UInt8 {
        switch self {
        case .find: 1
        case .offer: 2
        case .share: 3
        case .reveal: 4
        case .request: 5
        case .answer: 6
        case .refusal: 7
        }
    }

    /// - Parameter session: the member's half of the session ID, which every message carries.
    func encoded(session: [UInt8]) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(raw: PairingMessage.magic)
        writer.write(PairingMessage.version)
        writer.write(kind)
        writer.write(raw: session)
        switch self {
        case .find(let locator):
            writer.write(raw: locator)
            writer.pad(to: PairingMessage.findSize)
        case .offer(let nonce, let commitment):
            writer.write(raw: nonce)
            writer.write(commitment)
        case .share(let share), .reveal(let share): writer.write(share)
        case .request(let number, let sealed), .answer(let number, let sealed):
            writer.write(number)
            writer.write(raw: sealed)
        case .refusal(let left): writer.write(left)
        }
        return writer.bytes
    }

    static func decode(_ bytes: [UInt8]) throws(DecodingFailure) -> (
        session: [UInt8], message: PairingMessage
    ) {
        var reader = ByteReader(bytes)
        guard try reader.readBytes(2) == magic else { throw .field("magic") }
        guard try reader.readByte() == version else { throw .field("version") }
        let kind = try reader.readByte()
        let session = try reader.readBytes(sessionCount)
        let message: PairingMessage
        switch kind {
        case 1:
            guard bytes.count >= findSize else { throw .truncated }
            message = .find(locator: try reader.readBytes(2))
            _ = reader.readRest()
        case 2:
            message = .offer(
                nonce: try reader.readBytes(sessionCount), commitment: try reader.readBytes32())
        case 3: message = .share(try reader.readBytes32())
        case 4: message = .reveal(try reader.readBytes32())
        case 5: message = .request(number: try reader.readUInt32(), sealed: reader.readRest())
        case 6: message = .answer(number: try reader.readUInt32(), sealed: reader.readRest())
        case 7: message = .refusal(guessesLeft: try reader.readByte())
        default: throw .field("kind")
        }
        try reader.finish()
        return (session, message)
    }
}

/// The plaintext of a request.
package enum PairingRequest: Hashable, Sendable {
    /// The first request, which identifies the member. Decrypting it proves that the member has the
    /// code.
    case hello(host: String, mesh: String)
    /// A keepalive while the user compares the words.
    case wait
    /// One fragment of the package. All but the last have the same length.
    case part(index: UInt8, count: UInt8, bytes: [UInt8])
    /// The user declined.
    case cancel
    /// Acknowledges the last response.
    case bye

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .hello(let host, let mesh):
            writer.write(UInt8(1))
            writer.write(shortText: shortened(host))
            writer.write(shortText: shortened(mesh))
        case .wait: writer.write(UInt8(2))
        case .part(let index, let count, let bytes):
            writer.write(UInt8(3))
            writer.write(index)
            writer.write(count)
            writer.write(raw: bytes)
        case .cancel: writer.write(UInt8(4))
        case .bye: writer.write(UInt8(5))
        }
        return writer.bytes
    }

    /// Ignores trailing bytes, so that later releases can extend every request except `part`.
    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        switch try reader.readByte() {
        case 1: self = .hello(host: try reader.readShortText(), mesh: try reader.readShortText())
        case 2: self = .wait
        case 3:
            self = .part(
                index: try reader.readByte(), count: try reader.readByte(),
                bytes: reader.readRest())
        case 4: self = .cancel
        case 5: self = .bye
        default: throw .field("request")
        }
    }
}

/// The plaintext of a response.
package struct PairingResponse: Hashable, Sendable {
    package enum Content: Hashable, Sendable {
        /// The new machine now accepts only this member.
        case welcome(signature: [UInt8], host: String)
        /// Another member was first.
        case taken(by: String)
        /// Acknowledges the request.
        case received
        /// The new machine has stored the token and options.
        case stored
        /// Nothing was stored, for this reason.
        case failed(String)
    }

    /// The number of other machines that presented the correct code.
    package var rivals: UInt8
    package var content: Content

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(rivals)
        switch content {
        case .welcome(let signature, let host):
            writer.write(UInt8(1))
            writer.write(raw: signature)
            writer.write(shortText: shortened(host))
        case .taken(let name):
            writer.write(UInt8(2))
            writer.write(shortText: shortened(name))
        case .received: writer.write(UInt8(3))
        case .stored: writer.write(UInt8(4))
        case .failed(let reason):
            writer.write(UInt8(5))
            writer.write(shortText: shortened(reason))
        }
        return writer.bytes
    }

    init(rivals: UInt8, _ content: Content) {
        self.rivals = rivals
        self.content = content
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        rivals = try reader.readByte()
        switch try reader.readByte() {
        case 1:
            content = .welcome(
                signature: try reader.readBytes(64), host: try reader.readShortText())
        case 2: content = .taken(by: try reader.readShortText())
        case 3: content = .received
        case 4: content = .stored
        case 5: content = .failed(try reader.readShortText())
        default: throw .field("answer")
        }
    }
}

/// Truncates text to fit a short text field. A split character becomes the three-byte replacement
/// character.
private func shortened(_ text: String) -> String {
    String(decoding: text.utf8.prefix(250), as: UTF8.self)
}
