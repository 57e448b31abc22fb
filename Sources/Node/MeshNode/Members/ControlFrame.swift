import MeshBase

/// A control message between two members inside their tunnel.
///
/// It travels as a tunnel payload whose first nibble is neither 4 nor 6, so it is never written to
/// the TUN device:
///
///     size  field
///     1     0x10 | kind
///     4     request id
///     2     body length, at most 1,200
///     n     body
///     ...   zeros from the tunnel's padding to 16 bytes
package struct ControlFrame: Hashable, Sendable {
    /// To add a kind, give it a number and a name here, and a receiver in Node+Events.
    package enum Kind: UInt8, Sendable, CaseIterable {
        case ledger = 0
        case bootstrapping = 1
        case cluster = 2
        case ping = 3
        case pong = 4
        /// Padded to the datagram size under test. The response echoes the request ID.
        case pathProbe = 5
        case pathAnswer = 6
        case adminLog = 7
        case lease = 8
        /// An invited node's signed hello, for its sponsor.
        case join = 9
        case call = 10

        /// The label in traffic statistics.
        var name: String {
            switch self {
            case .ledger: "ledger"
            case .bootstrapping: "founding"
            case .cluster: "cluster"
            case .ping: "ping"
            case .pong: "pong"
            case .pathProbe: "path size probe"
            case .pathAnswer: "path size answer"
            case .adminLog: "admin log"
            case .lease: "lease"
            case .join: "join"
            case .call: "API call"
            }
        }
    }

    package var kind: Kind
    package var requestID: UInt32
    package var body: [UInt8]

    func response(_ kind: Kind, _ body: [UInt8] = []) -> ControlFrame {
        ControlFrame(kind: kind, requestID: requestID, body: body)
    }

    /// Fits in the IPv6 minimum MTU with all headers.
    package static let bodyLimit = 1_200
    /// A probe is as large as a packet on the interface. Packet threads pass up to 1,900 bytes.
    package static let probeBodyLimit = 1_850
    static let headerCount = 7
    private static let marker: UInt8 = 0x10

    package init(kind: Kind, requestID: UInt32 = 0, body: [UInt8]) {
        self.kind = kind
        self.requestID = requestID
        self.body = body
    }

    package func encode() -> [UInt8] {
        precondition(body.count <= kind.bodyLimit, "a control frame must fit in one datagram")
        var writer = ByteWriter(capacity: body.count + 7)
        writer.write(Self.marker | kind.rawValue)
        writer.write(requestID)
        writer.write(long: body)
        return writer.bytes
    }

    /// Parses a decrypted tunnel payload; padding after the body must be zero.
    package init(decoding payload: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(payload)
        let first = try reader.readByte()
        guard first & 0xF0 == Self.marker, let kind = Kind(rawValue: first & 0x0F) else {
            throw .field("frame kind")
        }
        self.kind = kind
        requestID = try reader.readUInt32()
        body = try reader.readLongBytes(limit: kind.bodyLimit)
        guard reader.remaining < 16, reader.readRest().allSatisfy({ $0 == 0 }) else {
            throw .trailingBytes
        }
    }
}

extension ControlFrame.Kind {
    package var bodyLimit: Int {
        self == .pathProbe ? ControlFrame.probeBodyLimit : ControlFrame.bodyLimit
    }
}

extension ControlFrame {
    /// Returns the traffic label of an encoded frame.
    static func name(of payload: [UInt8]) -> String {
        kind(of: payload)?.name ?? "unknown frame"
    }

    /// Whether an encoded frame is replication or measurement, which needs no fast failover.
    static func isBackground(_ payload: [UInt8]) -> Bool {
        [.ledger, .adminLog, .pathProbe, .pathAnswer].contains(kind(of: payload))
    }

    private static func kind(of payload: [UInt8]) -> Kind? {
        payload.first.flatMap { Kind(rawValue: $0 & 0x0F) }
    }
}
