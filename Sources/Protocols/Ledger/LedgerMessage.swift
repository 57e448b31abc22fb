import MeshBase

/// One interval of owners in a digest. Handles are the first eight bytes of node ids, so an
/// interval of handles is an interval of the sorted owners.
package struct DigestItem: Hashable, Sendable {
    package enum Content: Hashable, Sendable {
        /// The interval is not covered.
        case skip
        /// A hash over all owners in it and their digests.
        case fingerprint(UInt64)
        /// Every owner in it.
        case listing([OwnerDigest])
    }

    /// The last handle of the interval, which starts after the previous item's upper bound.
    package var upperBound: UInt64
    package var content: Content

    package init(upperBound: UInt64, content: Content) {
        self.upperBound = upperBound
        self.content = content
    }

    var encodedCount: Int {
        switch content {
        case .skip: 9
        case .fingerprint: 17
        case .listing(let owners): 10 + 16 * owners.count
        }
    }
}

package struct OwnerDigest: Hashable, Sendable {
    package let handle: UInt64
    package let digest: UInt64

    package init(handle: UInt64, digest: UInt64) {
        self.handle = handle
        self.digest = digest
    }
}

/// A ledger sync message. The channel authenticates the sender.
///
/// Every message fits in 1,200 bytes and is self-contained, so loss and duplication are harmless.
/// Fields that a later release appends to `same` and `pull` are ignored.
///
///     tag  message        body
///     1    digest         root hash 8, then items: upper bound 8, 0 | 1 hash 8 | 2 n (8 + 8) * n
///     2    same           root hash 8
///     3    want owners    handles 8 * n
///     4    summary        owner 32, entry hashes 8 * n
///     5    want entries   owner 32, entry hashes 8 * n
///     6    rumor          entries with two-byte length prefixes
///     7    answer         the same, but not gossiped individually
///     8    offer          1 for a rumor else 0, then owner 32, hash 32, size 2, each * n
///     9    pull           owner 32, hash 32, one bit per wanted chunk
///     10   chunk          hash 32, index 1, bytes
///     11   forgotten      owners 32 * n
///     12   have owners    handles 8 * n
package enum LedgerMessage: Hashable, Sendable {
    case digest(root: UInt64, items: [DigestItem])
    case same(root: UInt64)
    case wantOwners([UInt64])
    case summary(owner: NodeID, hashes: [UInt64])
    case wantEntries(owner: NodeID, hashes: [UInt64])
    case rumor([LedgerEntry])
    case answer([LedgerEntry])
    case offer([EntryReference], isRumor: Bool)
    case pull(owner: NodeID, hash: Bytes32, chunks: UInt8)
    case chunk(hash: Bytes32, index: UInt8, bytes: [UInt8])
    /// The sender rejected the certificates of these owners because they are gone.
    case forgotten([NodeID])
    /// The sender has these owners, which the receiver's listing lacks.
    case haveOwners([UInt64])

    /// The size of a digest's header in bytes.
    static let digestHeaderSize = 9
    static let offersPerMessage = (LedgerLimits.messageBytes - 2) / EntryReference.encodedCount
    /// The maximum number of owners in one `wantOwners` message.
    static let wantedOwners = 148

    var expectsResponse: Bool {
        switch self {
        case .digest, .wantOwners, .haveOwners, .summary, .wantEntries, .pull: true
        case .same, .rumor, .answer, .offer, .chunk, .forgotten: false
        }
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: LedgerLimits.messageBytes)
        switch self {
        case .digest(let root, let items):
            writer.write(UInt8(1))
            writer.write(root)
            for item in items { item.encode(into: &writer) }
        case .same(let root):
            writer.write(UInt8(2))
            writer.write(root)
        case .wantOwners(let handles):
            writer.write(UInt8(3))
            for handle in handles { writer.write(handle) }
        case .summary(let owner, let hashes):
            writer.write(UInt8(4))
            writer.write(owner)
            for hash in hashes { writer.write(hash) }
        case .wantEntries(let owner, let hashes):
            writer.write(UInt8(5))
            writer.write(owner)
            for hash in hashes { writer.write(hash) }
        case .rumor(let entries), .answer(let entries):
            if case .rumor = self { writer.write(UInt8(6)) } else { writer.write(UInt8(7)) }
            for entry in entries { writer.write(long: entry.encode()) }
        case .offer(let offered, let isRumor):
            writer.write(UInt8(8))
            writer.write(UInt8(isRumor ? 1 : 0))
            for entry in offered { entry.encode(into: &writer) }
        case .pull(let owner, let hash, let chunks):
            writer.write(UInt8(9))
            writer.write(owner)
            writer.write(hash)
            writer.write(chunks)
        case .chunk(let hash, let index, let bytes):
            writer.write(UInt8(10))
            writer.write(hash)
            writer.write(index)
            writer.write(raw: bytes)
        case .forgotten(let owners):
            writer.write(UInt8(11))
            for owner in owners { writer.write(owner) }
        case .haveOwners(let handles):
            writer.write(UInt8(12))
            for handle in handles { writer.write(handle) }
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        guard bytes.count <= LedgerLimits.messageBytes else { throw .field("length") }
        var reader = ByteReader(bytes)
        switch try reader.readByte() {
        case 1:
            self = .digest(root: try reader.readUInt64(), items: try reader.readDigestItems())
        case 2: self = .same(root: try reader.readUInt64())
        case 3: self = .wantOwners(try reader.readHandles())
        case 4: self = .summary(owner: try reader.readNodeID(), hashes: try reader.readHandles())
        case 5:
            self = .wantEntries(owner: try reader.readNodeID(), hashes: try reader.readHandles())
        case 6: self = .rumor(try reader.readEntries())
        case 7: self = .answer(try reader.readEntries())
        case 8:
            let flags = try reader.readByte()
            var offered: [EntryReference] = []
            while reader.remaining > 0 { offered.append(try EntryReference(from: &reader)) }
            self = .offer(offered, isRumor: flags & 1 != 0)
        case 9:
            self = .pull(
                owner: try reader.readNodeID(), hash: try reader.readBytes32(),
                chunks: try reader.readByte())
        case 10:
            self = .chunk(
                hash: try reader.readBytes32(), index: try reader.readByte(),
                bytes: reader.readRest())
        case 11:
            var owners: [NodeID] = []
            repeat { owners.append(try reader.readNodeID()) } while reader.remaining > 0
            self = .forgotten(owners)
        case 12: self = .haveOwners(try reader.readHandles())
        default: throw .field("message tag")
        }
    }
}

/// A reference to an entry by hash, for entries that are too large for one message or are gossiped
/// lazily. The receiver pulls the entry in chunks.
package struct EntryReference: Hashable, Sendable {
    package let owner: NodeID
    package let hash: Bytes32
    /// The encoded size in bytes.
    package let size: Int

    static let encodedCount = 66

    init(_ stored: StoredEntry) {
        self.init(owner: stored.entry.owner, hash: stored.hash, size: stored.entry.encodedCount)
    }

    package init(owner: NodeID, hash: Bytes32, size: Int) {
        self.owner = owner
        self.hash = hash
        self.size = size
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(owner)
        writer.write(hash)
        writer.write(UInt16(size))
    }

    init(from reader: inout ByteReader) throws(DecodingFailure) {
        owner = try reader.readNodeID()
        hash = try reader.readBytes32()
        size = Int(try reader.readUInt16())
        guard (1...LedgerEntry.encodedLimit).contains(size) else { throw .field("size") }
    }

    var chunkCount: Int { (size + LedgerLimits.chunkBytes - 1) / LedgerLimits.chunkBytes }
}

extension DigestItem {
    func encode(into writer: inout ByteWriter) {
        writer.write(upperBound)
        switch content {
        case .skip: writer.write(UInt8(0))
        case .fingerprint(let hash):
            writer.write(UInt8(1))
            writer.write(hash)
        case .listing(let owners):
            writer.write(UInt8(2))
            writer.write(UInt8(owners.count))
            for owner in owners {
                writer.write(owner.handle)
                writer.write(owner.digest)
            }
        }
    }
}

extension ByteReader {
    /// Reads digest items. Items and listed handles must be ascending, and handles must lie within
    /// their interval.
    fileprivate mutating func readDigestItems() throws(DecodingFailure) -> [DigestItem] {
        var items: [DigestItem] = []
        while remaining > 0 {
            let upperBound = try readUInt64()
            let lowest: UInt64
            if let previous = items.last?.upperBound {
                guard previous < upperBound else { throw .field("interval") }
                lowest = previous + 1
            } else {
                lowest = 0
            }
            switch try readByte() {
            case 0: items.append(DigestItem(upperBound: upperBound, content: .skip))
            case 1:
                let hash = try readUInt64()
                items.append(DigestItem(upperBound: upperBound, content: .fingerprint(hash)))
            case 2:
                var owners: [OwnerDigest] = []
                for _ in 0..<(try readByte()) {
                    let handle = try readUInt64()
                    guard (lowest...upperBound).contains(handle),
                        owners.last.map({ $0.handle < handle }) ?? true
                    else { throw .field("handle") }
                    owners.append(OwnerDigest(handle: handle, digest: try readUInt64()))
                }
                items.append(DigestItem(upperBound: upperBound, content: .listing(owners)))
            default: throw .field("item")
            }
        }
        return items
    }

    fileprivate mutating func readHandles() throws(DecodingFailure) -> [UInt64] {
        var handles: [UInt64] = []
        while remaining > 0 { handles.append(try readUInt64()) }
        return handles
    }

    fileprivate mutating func readEntries() throws(DecodingFailure) -> [LedgerEntry] {
        var entries: [LedgerEntry] = []
        while remaining > 0 {
            let bytes = try readLongBytes()
            // Skip an entry with a newer layout instead of rejecting the whole message.
            if let layout = bytes.first, layout > LedgerEntry.layoutVersion { continue }
            entries.append(try LedgerEntry(decoding: bytes))
        }
        return entries
    }
}
