import Cryptography
import MeshBase

/// One signed statement in the admin log. docs/development/protocols/admin-log.md has the layouts.
package struct AdminEntry: Hashable, Sendable {
    /// The SHA-256 of ``bytes``, which identifies the entry.
    package let hash: Bytes32
    package let signer: NodeID
    /// The signer's clock. It is for display and decides nothing.
    package let date: WallTime
    package let body: AdminBody
    /// The only encoding of this entry, including the signature.
    package let bytes: [UInt8]
    private let signature: Signature

    private static let headerCount = 45
    private static let signatureCount = 64
    private static let batchMarker = Array("edgevpn-swift admin entries 1\n".utf8)

    /// Signs `body` for the mesh `meshID`.
    ///
    /// - Throws: if a field of `body` is outside its bounds.
    package init(
        _ body: AdminBody, key: SigningKey, meshID: [UInt8], date: WallTime
    ) throws(DecodingFailure) {
        let content = body.encoded
        var writer = ByteWriter()
        writer.write(body.kind)
        writer.write(key.publicKey)
        writer.write(UInt64(bitPattern: date.seconds))
        writer.write(UInt32(clamping: content.count))
        writer.write(raw: content)
        writer.write(raw: key.sign(signedBytes("admin entry", meshID, writer.bytes)).bytes)
        try self.init(decoding: writer.bytes)
        guard self.body == body else { throw .field("body") }
    }

    /// Decodes an entry without verifying its signatures.
    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        try self.init(from: &reader)
        try reader.finish()
    }

    init(from reader: inout ByteReader) throws(DecodingFailure) {
        let header = try reader.readBytes(Self.headerCount)
        var fields = ByteReader(header)
        let kind = try fields.readByte()
        signer = try fields.readNodeID()
        date = WallTime(seconds: Int64(bitPattern: try fields.readUInt64()))
        let count = Int(clamping: try fields.readUInt32())
        guard count <= AdminLimits.entrySize - Self.headerCount - Self.signatureCount else {
            throw .field("entry size")
        }
        let content = try reader.readBytes(count)
        body = try AdminBody(kind: kind, decoding: content, signer: signer)
        signature = try reader.readSignature()
        bytes = header + content + signature.bytes
        hash = sha256(bytes)
    }

    /// Whether the signer signed this entry for `meshID`. A transfer's second signature, if it has
    /// one, must be valid too.
    package func isAuthentic(meshID: [UInt8]) -> Bool {
        let signed = signedBytes("admin entry", meshID, bytes.dropLast(Self.signatureCount))
        guard signature.isValid(for: signed, by: signer) else { return false }
        guard let transfer, let consent = transfer.consent else { return true }
        return consent.isValid(
            for: transfer.consentBytes(to: signer, meshID: meshID), by: transfer.previous)
    }

    package static func == (lhs: AdminEntry, rhs: AdminEntry) -> Bool { lhs.hash == rhs.hash }

    package func hash(into hasher: inout Hasher) { hasher.combine(hash) }

    /// Encodes entries for a file or an API request. The result contains no secret.
    package static func encode(batch: [AdminEntry]) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(raw: batchMarker)
        writer.write(entries: batch)
        return writer.bytes
    }

    /// Decodes the result of ``encode(batch:)`` without verifying signatures.
    package static func decode(batch bytes: [UInt8]) throws(DecodingFailure) -> [AdminEntry] {
        guard bytes.count <= 2 * AdminLimits.logSize else { throw .field("size") }
        var reader = ByteReader(bytes)
        guard try reader.readBytes(batchMarker.count) == batchMarker else { throw .field("format") }
        let entries = try reader.readEntries()
        try reader.finish()
        return entries
    }

    var transfer: OwnerTransfer? {
        if case .transfer(let transfer) = body { transfer } else { nil }
    }

    var join: InvitationUse? {
        if case .join(let use) = body { use } else { nil }
    }

    package var checkpoint: Checkpoint? {
        if case .checkpoint(let checkpoint) = body { checkpoint } else { nil }
    }
}

/// Prefixes `content` so that its signature or hash is useless for another purpose or mesh.
func signedBytes(_ purpose: String, _ meshID: [UInt8], _ content: some Sequence<UInt8>) -> [UInt8] {
    var writer = ByteWriter()
    writer.write(shortText: "edgevpn-swift \(purpose) 1")
    writer.write(raw: meshID)
    writer.write(raw: content)
    return writer.bytes
}

extension ByteWriter {
    mutating func write(entries: [AdminEntry]) {
        write(UInt32(clamping: entries.count))
        for entry in entries { write(raw: entry.bytes) }
    }

    mutating func write(set hashes: some Collection<Bytes32>) {
        write(UInt32(clamping: hashes.count))
        for hash in hashes.sorted() { write(hash) }
    }

    mutating func write(nodes: Set<NodeID>) {
        write(set: nodes.map(\.bytes))
    }
}

extension ByteReader {
    mutating func readEntries() throws(DecodingFailure) -> [AdminEntry] {
        let count = try readUInt32()
        guard count <= AdminLimits.entryCount else { throw .field("number of entries") }
        var entries: [AdminEntry] = []
        for _ in 0..<count { entries.append(try AdminEntry(from: &self)) }
        return entries
    }

    /// Reads a strictly ascending list, so that a set has one encoding.
    mutating func readSet() throws(DecodingFailure) -> Set<Bytes32> {
        var hashes: Set<Bytes32> = []
        var last: Bytes32?
        for _ in 0..<(try readUInt32()) {
            let hash = try readBytes32()
            if let last, last >= hash { throw .field("order") }
            hashes.insert(hash)
            last = hash
        }
        return hashes
    }

    mutating func readNodes() throws(DecodingFailure) -> Set<NodeID> {
        Set(try readSet().map { NodeID($0) })
    }
}
