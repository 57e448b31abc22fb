import Cryptography
import MeshBase
import NetAddress

/// The values in the ledger's `guest` bucket. Later releases append their fields.
///
/// Under the guest's public key, as 64 hex digits:
///
///     1        layout version, 1
///     1        1: the guest is added, and the rest follows; 2: it is removed, by any member
///     1 + n    name
///     1, 4     4 and the IPv4 address in its configuration, or 0
///     1        flags, omitted when 0. 1: the guest may use an exit node
///
/// Under `removed`, the removals that the writer took over after their own entries disappeared:
///
///     1        layout version, 1
///     2 + n    the first 8 bytes of each public key, oldest first
///
/// Under `served`, the guests that the writer serves:
///
///     1        layout version, 1
///     each     size of the rest (1, 16); first 8 bytes of the public key; move number (8)
enum GuestEntry: Hashable, Sendable {
    case added(name: String, ipv4: IPAddress?, allowsExit: Bool)
    case removed

    static let bucket = "guest"
    static let servedKey = "served"
    static let removedKey = "removed"
    private static let layoutVersion: UInt8 = 1
    private static let exitFlag: UInt8 = 1

    static func key(of guest: StaticPublicKey) -> String { guest.bytes.description }

    static func guest(ofKey text: String) -> StaticPublicKey? {
        Bytes32(hex: text).map(StaticPublicKey.init)
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 72)
        writer.write(Self.layoutVersion)
        switch self {
        case .removed: writer.write(UInt8(2))
        case .added(let name, let ipv4, let allowsExit):
            writer.write(UInt8(1))
            writer.write(shortText: name)
            writer.write(UInt8(ipv4 == nil ? 0 : 4))
            writer.write(raw: ipv4?.bytes ?? [])
            if allowsExit { writer.write(Self.exitFlag) }
        }
        return writer.bytes
    }

    init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() >= Self.layoutVersion else { throw .field("layout version") }
        switch try reader.readByte() {
        case 1:
            let name = try reader.readShortText()
            guard MachineRecord.isValidHostname(name) else { throw .field("name") }
            let hasIPv4 = try reader.readByte() == 4
            let ipv4 = hasIPv4 ? IPAddress(bytes: try reader.readBytes(4)) : nil
            let flags = (try? reader.readByte()) ?? 0
            self = .added(name: name, ipv4: ipv4, allowsExit: flags & Self.exitFlag != 0)
        case 2: self = .removed
        default: throw .field("kind")
        }
    }

    // MARK: - Served guests

    /// Returns a short identifier for a guest, for lists in which the full key is too large.
    static func handle(of guest: StaticPublicKey) -> UInt64 { guest.bytes.prefix64 }

    static func encode(served moves: [UInt64: UInt64]) -> [UInt8] {
        var writer = ByteWriter(capacity: 1 + 17 * moves.count)
        writer.write(Self.layoutVersion)
        for (handle, move) in moves.sorted(by: { $0.key < $1.key }) {
            writer.write(UInt8(16))
            writer.write(handle)
            writer.write(move)
        }
        return writer.bytes
    }

    /// Returns each guest's move number, keyed by handle.
    static func served(decoding bytes: [UInt8]) -> [UInt64: UInt64] {
        var reader = ByteReader(bytes)
        var moves: [UInt64: UInt64] = [:]
        guard let version = try? reader.readByte(), version >= layoutVersion else { return moves }
        while let item = try? reader.readShortBytes() {
            var fields = ByteReader(item)
            guard let handle = try? fields.readUInt64(), let move = try? fields.readUInt64() else {
                break
            }
            moves[handle] = move
        }
        return moves
    }

    // MARK: - Inherited removals

    static func encode(removed handles: [UInt64]) -> [UInt8] {
        var list = ByteWriter()
        for handle in handles { list.write(handle) }
        var writer = ByteWriter()
        writer.write(Self.layoutVersion)
        writer.write(long: list.bytes)
        return writer.bytes
    }

    /// Returns the handles of the removed guests, oldest first.
    static func removed(decoding bytes: [UInt8]) -> [UInt64] {
        var reader = ByteReader(bytes)
        guard let version = try? reader.readByte(), version >= layoutVersion,
            let items = try? reader.readLongBytes()
        else { return [] }
        var list = ByteReader(items)
        var handles: [UInt64] = []
        while let handle = try? list.readUInt64() { handles.append(handle) }
        return handles
    }
}
