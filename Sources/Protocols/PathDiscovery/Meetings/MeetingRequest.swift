import MeshBase
import NetAddress

/// A punch request between nodes that have no path to each other. It travels through the DHT, and
/// is addressed to every node that reads it.
///
///     size      field
///     32        node ID
///     4         attempt
///     1         flags: 1 the NAT has random ports, 2 port guessing is allowed
///     1         number of endpoints, at most 5
///     7 or 19   each endpoint, the external IPv4 endpoint first
///     1         number of replies, at most 6
///     7         each reply: the other node's attempt (4), whether this node is ready (1), a port (2)
///     ...       later releases may add fields here
package struct MeetingRequest: Hashable, Sendable {
    /// Tells another node that the sender has opened its NAT for that node's endpoints.
    package struct Reply: Hashable, Sendable {
        var attemptID: UInt32
        /// The sender has seen a reply too, and has opened the NAT for its extra sockets.
        var isReady: Bool
        /// The external port of the sender's extra socket; 0 if it has none.
        var port: UInt16
    }

    package var node: NodeID
    /// Random. A new number makes the other nodes start over.
    var attemptID: UInt32
    package var hasRandomPorts: Bool
    var guessesPorts: Bool
    package var endpoints: [SocketAddress]
    var replies: [Reply] = []

    static let endpointLimit: Int = 5
    static let replyLimit: Int = 6

    /// The endpoint at which DHT nodes see the sender.
    var external: SocketAddress? { endpoints.first(where: \.ip.isIPv4) }

    /// Whether the sender's own IPv4 addresses are all from a carrier's NAT, so that it has no router
    /// on which to forward a port.
    var isBehindCarrier: Bool {
        let own = endpoints.map(\.ip).filter { $0.isIPv4 && $0.isInternal }
        return !own.isEmpty && own.allSatisfy(\.isShared)
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 96)
        writer.write(node)
        writer.write(attemptID)
        writer.write(UInt8(hasRandomPorts ? 1 : 0) | (guessesPorts ? 2 : 0))
        writer.write(UInt8(truncatingIfNeeded: endpoints.count))
        for endpoint in endpoints { endpoint.encode(into: &writer) }
        writer.write(UInt8(truncatingIfNeeded: replies.count))
        for reply in replies {
            writer.write(reply.attemptID)
            writer.write(UInt8(reply.isReady ? 1 : 0))
            writer.write(reply.port)
        }
        return writer.bytes
    }
}

extension MeetingRequest: CustomStringConvertible {
    package var description: String {
        let parts =
            ["attempt \(attemptID)"] + endpoints.map(\.description)
            + (hasRandomPorts ? ["random ports"] : [])
            + replies.map { "\($0.isReady ? "ready for" : "reply to") \($0.attemptID)" }
        return parts.joined(separator: ", ")
    }
}

extension MeetingRequest {
    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        node = try reader.readNodeID()
        attemptID = try reader.readUInt32()
        let flags = try reader.readByte()
        hasRandomPorts = flags & 1 != 0
        guessesPorts = flags & 2 != 0
        let endpointCount = try reader.readByte()
        guard endpointCount <= Self.endpointLimit else { throw .field("endpoints") }
        endpoints = []
        for _ in 0..<endpointCount {
            let endpoint = try SocketAddress(from: &reader)
            guard endpoint.isUsableCandidate else { throw .field("endpoint") }
            endpoints.append(endpoint)
        }
        let replyCount = try reader.readByte()
        guard replyCount <= Self.replyLimit else { throw .field("replies") }
        for _ in 0..<replyCount {
            replies.append(
                Reply(
                    attemptID: try reader.readUInt32(), isReady: try reader.readFlag(),
                    port: try reader.readUInt16()))
        }
    }
}
