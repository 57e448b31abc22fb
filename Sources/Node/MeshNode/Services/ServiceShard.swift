import Cryptography
import Ledger
import MeshBase

/// One ledger entry of a server's list of Services. A change rewrites only its own shard.
package struct ServiceShard: Hashable, Sendable {
    /// The highest version among the servers' copies wins.
    struct Version: Hashable, Comparable, Sendable {
        var counter: UInt64 = 0
        /// Increases when the cluster's revisions go back, as after a restore.
        var epoch: UInt64 = 0
        /// The revision of the cluster's objects from which the content was planned.
        var revision: UInt64 = 0

        static func < (first: Version, second: Version) -> Bool {
            (first.counter, first.epoch, first.revision)
                < (second.counter, second.epoch, second.revision)
        }
    }

    var version: Version
    package var content: [UInt8]

    static let keyPrefix: String = "services/"
    /// Full shards use three quarters of a machine's share of the ledger.
    static let keys: [String] = (0..<12).map { "\(keyPrefix)\($0)" }
    /// The length and kind of the item that has the epoch and the revision. 0.3.0 skips it.
    private static let originHeader: [UInt8] = {
        var writer = ByteWriter()
        writer.write(long: [UInt8](repeating: 0, count: 17))
        return Array(writer.bytes.dropLast(16))
    }()
    private static let contentLimit: Int = LedgerEntry.valueLimit - 24 - originHeader.count

    package var encoded: [UInt8] {
        var (counter, origin) = (ByteWriter(), ByteWriter())
        counter.write(version.counter)
        guard version.epoch != 0 || version.revision != 0 else { return counter.bytes + content }
        origin.write(version.epoch)
        origin.write(version.revision)
        return counter.bytes + Self.originHeader + origin.bytes + content
    }

    static func newest(_ key: String, of servers: [NodeID], in ledger: LedgerState) -> ServiceShard?
    {
        servers.compactMap { server in
            let entry = ledger.entry(bucket: LedgerBucket.cluster, key: key, owner: server)
            return try? ServiceShard(decoding: entry?.value ?? [])
        }.max { $0.version < $1.version }
    }

    /// Returns the content for each of ``keys``, and the indexes of the Services that do not fit.
    static func contents(of services: [MeshService]) -> (contents: [[UInt8]], omitted: Set<Int>) {
        var groups = keys.map { _ in [Int]() }
        for (index, service) in services.enumerated() {
            let hash = sha256(Array("\(service.namespace)/\(service.name)".utf8)).prefix64
            groups[Int(clamping: hash % UInt64(clamping: keys.count))].append(index)
        }
        var omitted: Set<Int> = []
        let contents = groups.map { group in
            let whole = group.flatMap { services[$0].encoded }
            guard whole.count > contentLimit else { return whole }
            var content: [UInt8] = []
            for index in group {
                var service = services[index]
                // Two machines are enough for failover.
                service.machines = Array(service.machines.prefix(2))
                service.otherAddresses = Array(service.otherAddresses.prefix(1))
                let bytes = service.encoded
                if content.count + bytes.count <= contentLimit {
                    content += bytes
                } else {
                    omitted.insert(index)
                }
            }
            return content
        }
        return (contents, omitted)
    }
}

extension ServiceShard {
    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        version = Version(counter: try reader.readUInt64())
        content = Array(reader.readRest())
        guard content.starts(with: Self.originHeader) else { return }
        reader = ByteReader(Array(content.dropFirst(Self.originHeader.count)))
        version.epoch = try reader.readUInt64()
        version.revision = try reader.readUInt64()
        content = Array(reader.readRest())
    }
}
