import Cryptography
import MeshBase
import NetAddress

/// A DHT location where members publish their endpoints. Each slot is used for one hour.
package struct RendezvousSlot: Hashable, Comparable, Sendable {
    /// Hours since 1970.
    package var epoch: Int64
    package var index: UInt8

    /// Eight slots of six records list 48 members at a time, and finding any one is enough.
    package static let count: UInt8 = 8
    /// The ``SignalSlot`` follows the slots for records.
    static let signalIndex: UInt8 = count
    static let beaconIndex: UInt8 = count + 1
    package static let epochLength: Int64 = 3_600

    package init(epoch: Int64, index: UInt8) {
        self.epoch = epoch
        self.index = index
    }

    /// Creates the slot that `node` writes to in `epoch`.
    package init(of node: NodeID, epoch: Int64) {
        let hash = sha256(node.bytes.bytes + RendezvousSlot.bytes(epoch))
        self.init(epoch: epoch, index: UInt8(hash.prefix64 % UInt64(Self.count)))
    }

    package static func < (lhs: RendezvousSlot, rhs: RendezvousSlot) -> Bool {
        (lhs.epoch, lhs.index) < (rhs.epoch, rhs.index)
    }

    /// Both epochs are active for this many seconds on either side of the hour, to allow for clock
    /// skew.
    static let edge: Int64 = 600

    /// Returns the active epochs, the current one first.
    static func epochs(at wall: WallTime) -> [Int64] {
        let current = Int64((Double(wall.seconds) / Double(epochLength)).rounded(.down))
        let second = wall.seconds - current * epochLength
        if second < edge { return [current, current - 1] }
        if second >= epochLength - edge { return [current, current + 1] }
        return [current]
    }

    var context: [UInt8] { RendezvousSlot.bytes(epoch) + [index] }

    static func bytes(_ epoch: Int64) -> [UInt8] {
        var writer = ByteWriter(capacity: 8)
        writer.write(UInt64(bitPattern: epoch))
        return writer.bytes
    }
}

/// The signing key, salt and encryption key of a slot, derived from the token.
package struct RendezvousKeys: Sendable {
    package let signer: SigningKey
    package let salt: [UInt8]
    let seal: SecretBytes

    package init(_ slot: RendezvousSlot, secret: SecretBytes) {
        signer = SigningKey(
            seed: deriveKey(from: secret, label: "rendezvous signature", context: slot.context))
        var salt = deriveKey(from: secret, label: "rendezvous salt", context: slot.context)
            .exposedCopy()
        self.salt = Array(salt.prefix(16))
        zeroize(&salt)
        seal = deriveKey(from: secret, label: "rendezvous content", context: slot.context)
    }
}

/// A member's entry in a slot. It is only a hint where to send a hello; the member's certificate
/// authenticates it later.
///
///     size  field
///     8     prefix of the node ID
///     4     seconds since 1970
///     1     number of endpoints
///     51    endpoints (7 or 19 bytes each), then zeros
package struct RendezvousRecord: Hashable, Sendable {
    package var tag: UInt64
    package var time: UInt32
    package var endpoints: [SocketAddress]

    package static let size = 64
    static let endpointCapacity = 51

    package init(tag: UInt64, time: UInt32, endpoints: [SocketAddress]) {
        self.tag = tag
        self.time = time
        self.endpoints = endpoints
    }

    func encode(into writer: inout ByteWriter) {
        let end = writer.count + Self.size
        writer.write(tag)
        writer.write(time)
        writer.write(UInt8(endpoints.count))
        for endpoint in endpoints { endpoint.encode(into: &writer) }
        writer.pad(to: end)
    }

    init(from reader: inout ByteReader) throws(DecodingFailure) {
        tag = try reader.readUInt64()
        time = try reader.readUInt32()
        let count = try reader.readByte()
        var room = ByteReader(try reader.readBytes(Self.endpointCapacity))
        endpoints = []
        for _ in 0..<count {
            let endpoint = try SocketAddress(from: &room)
            guard endpoint.isUsable else { throw .field("endpoint") }
            endpoints.append(endpoint)
        }
        guard room.readRest().allSatisfy({ $0 == 0 }) else { throw .trailingBytes }
    }

    /// Returns the endpoints that fit in a record, in order.
    static func fitting(_ endpoints: [SocketAddress]) -> [SocketAddress] {
        var room = endpointCapacity
        return endpoints.filter { endpoint in
            let size = endpoint.ip.isIPv4 ? 7 : 19
            guard endpoint.isUsable, size <= room else { return false }
            room -= size
            return true
        }
    }
}

/// The content of a slot, always of the same size.
///
///     24    nonce, random
///     408   ciphertext: version 1, number of records, records of 64 bytes, zeros
///     16    tag
package enum RendezvousContent {
    static let size = 448
    static let recordLimit = 6
    private static let version: UInt8 = 1
    package static let plainSize =
        size - XChaCha20Poly1305.nonceCount - XChaCha20Poly1305.tagCount

    static func seal(
        _ records: [RendezvousRecord], slot: RendezvousSlot, keys: RendezvousKeys,
        random: inout SeededGenerator
    ) -> Bencode {
        var writer = ByteWriter(capacity: plainSize)
        writer.write(version)
        writer.write(UInt8(min(records.count, recordLimit)))
        for record in records.prefix(recordLimit) { record.encode(into: &writer) }
        writer.pad(to: plainSize)
        return seal(plain: writer.bytes, slot: slot, keys: keys, random: &random)
    }

    package static func seal(
        plain: [UInt8], slot: RendezvousSlot, keys: RendezvousKeys, random: inout SeededGenerator
    ) -> Bencode {
        let nonce = random.bytes(XChaCha20Poly1305.nonceCount)
        return .bytes(
            nonce
                + XChaCha20Poly1305.seal(
                    plain, key: keys.seal, nonce: nonce, associatedData: slot.context))
    }

    /// Decrypts the records. Returns `nil` unless a token holder wrote the value.
    static func open(_ value: [UInt8], slot: RendezvousSlot, keys: RendezvousKeys)
        -> [RendezvousRecord]?
    {
        open(value, plainSize: plainSize, slot: slot, keys: keys).flatMap { try? parse($0) }
    }

    static func open(
        _ value: [UInt8], plainSize: Int, slot: RendezvousSlot, keys: RendezvousKeys
    ) -> [UInt8]? {
        let split = XChaCha20Poly1305.nonceCount
        guard let bytes = (try? Bencode(decoding: value))?.bytesValue,
            bytes.count == split + plainSize + XChaCha20Poly1305.tagCount
        else { return nil }
        return XChaCha20Poly1305.open(
            Array(bytes[split...]), key: keys.seal, nonce: Array(bytes[..<split]),
            associatedData: slot.context)
    }

    private static func parse(_ plain: [UInt8]) throws(DecodingFailure) -> [RendezvousRecord] {
        var reader = ByteReader(plain)
        guard try reader.readByte() == version else { throw .field("version") }
        let count = Int(try reader.readByte())
        guard count <= recordLimit else { throw .field("count") }
        var records: [RendezvousRecord] = []
        for _ in 0..<count { records.append(try RendezvousRecord(from: &reader)) }
        return records
    }
}
