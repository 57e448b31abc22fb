import MeshBase

/// What a backup records about its cluster and its origin.
///
///     size   field
///     1 + n  the datastore, as `--cluster` specifies it
///     4      the highest generation of the bootstrap and the leases
///     32     the certified CA hash
///     1 + n  the certified facts that a rebuilt cluster keeps
///     1 + n  the origin's hostname
///     2 + n  the origin's membership certificate
///     n      fields of later releases
package struct BackupManifest: Hashable, Sendable {
    package let datastore: String
    package let generation: UInt32
    package let caHash: Bytes32
    package let facts: BootstrapFacts
    package let hostname: String
    package let certificate: [UInt8]

    package init(
        datastore: String, generation: UInt32, caHash: Bytes32, facts: BootstrapFacts,
        hostname: String, certificate: [UInt8]
    ) {
        (self.datastore, self.generation, self.caHash) = (datastore, generation, caHash)
        (self.facts, self.hostname, self.certificate) = (facts, hostname, certificate)
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(shortText: datastore)
        writer.write(generation)
        writer.write(caHash)
        writer.write(short: facts.encoded)
        writer.write(shortText: hostname)
        writer.write(long: certificate)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        datastore = try reader.readShortText().printable
        generation = try reader.readUInt32()
        guard generation <= Int32.max else { throw .field("generation") }
        caHash = try reader.readBytes32()
        facts = BootstrapFacts(certified: try reader.readShortBytes())
        hostname = try reader.readShortText().printable
        certificate = try reader.readLongBytes()
    }
}
