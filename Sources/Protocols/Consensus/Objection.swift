import MeshBase

/// A server's report that its cluster was running when orders arrived that did not list it.
///
///     size      field
///     1         layout version, 1
///     36        the running cluster's ``BootstrapID``
///     1 + 36 n  the orders, at most 8
///     n         fields of later releases
package struct Objection: Hashable, Sendable {
    package let cluster: BootstrapID
    package let orders: [BootstrapID]

    package init(cluster: BootstrapID, orders: [BootstrapID]) {
        self.cluster = cluster
        self.orders = Array(orders.suffix(Founding.heldOrderLimit))
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(1))
        cluster.encode(into: &writer)
        writer.write(orders)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() == 1 else { throw .field("layout version") }
        cluster = try BootstrapID(from: &reader)
        orders = try reader.readBootstrapIDs(limit: Founding.heldOrderLimit)
    }
}
