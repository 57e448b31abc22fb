import MeshBase

/// A server's report that it keeps its data, because the orders do not list it.
///
///     size      field
///     1         layout version, 1
///     36        its cluster's ``BootstrapID``
///     1 + 36 n  the orders, at most 8
///     1         0 unless ``hadQuorum``. 0.5.0 omits it, and objects only with a quorum.
///     n         fields of later releases
package struct Objection: Hashable, Sendable {
    package let cluster: BootstrapID
    package let orders: [BootstrapID]
    /// Whether the server has had a quorum since it objected.
    package let hadQuorum: Bool

    package init(cluster: BootstrapID, orders: [BootstrapID], hadQuorum: Bool) {
        self.hadQuorum = hadQuorum
        self.cluster = cluster
        self.orders = Array(orders.suffix(HeldOrders.limit))
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(1))
        cluster.encode(into: &writer)
        writer.write(orders)
        writer.write(UInt8(hadQuorum ? 1 : 0))
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() == 1 else { throw .field("layout version") }
        cluster = try BootstrapID(from: &reader)
        orders = try reader.readBootstrapIDs(limit: HeldOrders.limit)
        hadQuorum = (try? reader.readByte()) != 0
    }
}
