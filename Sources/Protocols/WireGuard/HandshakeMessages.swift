import Cryptography
import MeshBase

// The three datagrams of the handshake ("WireGuard", section 5.4). Numbers are little-endian.
// Types 5 and 6 are types 1 and 2 of a handshake that agrees on AES-256-GCM for its packets.

/// The first byte of a datagram; the next three are zero.
enum MessageType: UInt8 {
    case initiation = 1
    case response = 2
    case cookieReply = 3
    case initiationAES = 5
    case responseAES = 6
}

/// Message 1, 148 bytes.
struct InitiationMessage {
    static let count = 148
    let suite: PacketSuite
    let sender: UInt32
    let ephemeral: StaticPublicKey
    let sealedStatic: [UInt8]
    let sealedTimestamp: [UInt8]

    /// Encodes the 116 bytes before mac1 and mac2.
    func encode() -> [UInt8] {
        let type: MessageType = suite == .aes256GCM ? .initiationAES : .initiation
        var writer = ByteWriter(capacity: InitiationMessage.count)
        writer.write(raw: [type.rawValue, 0, 0, 0])
        writer.write(sender.byteSwapped)
        writer.write(ephemeral.bytes)
        writer.write(raw: sealedStatic)
        writer.write(raw: sealedTimestamp)
        return writer.bytes
    }
}

extension InitiationMessage {
    init(_ datagram: [UInt8], suite: PacketSuite) throws(DecodingFailure) {
        guard datagram.count == InitiationMessage.count else { throw .field("length") }
        var reader = ByteReader(datagram)
        _ = try reader.readBytes(4)
        self.suite = suite
        sender = try reader.readUInt32().byteSwapped
        ephemeral = StaticPublicKey(try reader.readBytes32())
        sealedStatic = try reader.readBytes(48)
        sealedTimestamp = try reader.readBytes(TAI64N.byteCount + 16)
    }
}

/// Message 2, 92 bytes.
struct ResponseMessage {
    static let count = 92
    let suite: PacketSuite
    let sender: UInt32
    let receiver: UInt32
    let ephemeral: StaticPublicKey
    let sealedEmpty: [UInt8]

    /// Encodes the 60 bytes before mac1 and mac2.
    func encode() -> [UInt8] {
        let type: MessageType = suite == .aes256GCM ? .responseAES : .response
        var writer = ByteWriter(capacity: ResponseMessage.count)
        writer.write(raw: [type.rawValue, 0, 0, 0])
        writer.write(sender.byteSwapped)
        writer.write(receiver.byteSwapped)
        writer.write(ephemeral.bytes)
        writer.write(raw: sealedEmpty)
        return writer.bytes
    }
}

extension ResponseMessage {
    init(_ datagram: [UInt8], suite: PacketSuite) throws(DecodingFailure) {
        guard datagram.count == ResponseMessage.count else { throw .field("length") }
        var reader = ByteReader(datagram)
        _ = try reader.readBytes(4)
        self.suite = suite
        sender = try reader.readUInt32().byteSwapped
        receiver = try reader.readUInt32().byteSwapped
        ephemeral = StaticPublicKey(try reader.readBytes32())
        sealedEmpty = try reader.readBytes(16)
    }
}

/// Message 3, 64 bytes: the cookie reply of a responder under load.
struct CookieReplyMessage {
    static let count = 64
    let receiver: UInt32
    let nonce: [UInt8]
    let sealedCookie: [UInt8]

    func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: CookieReplyMessage.count)
        writer.write(raw: [MessageType.cookieReply.rawValue, 0, 0, 0])
        writer.write(receiver.byteSwapped)
        writer.write(raw: nonce)
        writer.write(raw: sealedCookie)
        return writer.bytes
    }
}

extension CookieReplyMessage {
    init(_ datagram: [UInt8]) throws(DecodingFailure) {
        guard datagram.count == CookieReplyMessage.count else { throw .field("length") }
        var reader = ByteReader(datagram)
        _ = try reader.readBytes(4)
        receiver = try reader.readUInt32().byteSwapped
        nonce = try reader.readBytes(XChaCha20Poly1305.nonceCount)
        sealedCookie = try reader.readBytes(32)
    }
}
