import MeshBase
import NetAddress

/// A path discovery message, carried in the body of an encrypted member message.
///
///     size  field
///     1     kind, 0x80 or above: lower ones belong to the liveness protocol
///     ...   by kind:
///     0x80  ping           8 ID
///     0x81  pong           8 ID of the ping, 7 or 19 source address of the ping
///     0x82  punch request  1 flags (1 = response, 2 = NAT open), 1 port step, 1 count, addresses
///     0x83  open a relay   32 node ID of the peer
///     0x84  relay opened   32 node ID of the peer, 4 channel
///     0x85  relay refused  32 node ID of the peer
///     0x86  port guessing  1 step (0 offer, 1 accept, 2 ready), 7 address of the sender
///     0x87  pong           the same as 0x81, on a path that the sender has found filtered
///
/// A pong is at most 18 bytes larger than its ping, and goes only to a member that proved its key
/// with a message that was not a replay.
package enum PathMessage: Hashable {
    case ping(id: UInt64)
    case pong(id: UInt64, observed: SocketAddress, isFiltered: Bool = false)
    case punchRequest(PunchRequest)
    case openRelay(to: NodeID)
    case relayOpened(to: NodeID, channel: UInt32)
    case relayRefused(to: NodeID)
    case portGuessing(PortGuessingStep, SocketAddress)

    private enum Kind: UInt8 {
        case ping = 0x80
        case pong, punchRequest, openRelay, relayOpened, relayRefused, portGuessing, filteredPong
    }

    /// The handshake steps of ``PortGuessing``.
    package enum PortGuessingStep: UInt8, Hashable, Sendable, CaseIterable {
        case offer, accept, ready
    }

    /// The sender's candidate addresses, for simultaneous hole punching.
    package struct PunchRequest: Hashable {
        /// No response is expected.
        package var isAnswer: Bool
        /// The sender has the receiver's request and has opened its NAT for it.
        package var hasOpened: Bool
        /// The port increment of the sender's NAT between flows; 0 if unknown.
        package var portStep: Int8
        package var candidates: [SocketAddress]

        package init(
            isAnswer: Bool, hasOpened: Bool, portStep: Int8, candidates: [SocketAddress]
        ) {
            self.isAnswer = isAnswer
            self.hasOpened = hasOpened
            self.portStep = portStep
            self.candidates = candidates
        }

        /// A machine with more addresses sends the likeliest ones.
        static let candidateLimit = 16
    }

    package static func isPathMessage(_ body: [UInt8]) -> Bool {
        body.first.map { $0 >= 0x80 } ?? false
    }

    /// Returns the metrics label for the bytes of a member message.
    static func name(of body: [UInt8]) -> String {
        switch body.first.flatMap(Kind.init) {
        case .ping: "path probe"
        case .pong, .filteredPong: "path answer"
        case .punchRequest: "call"
        case .openRelay, .relayOpened, .relayRefused: "relay request"
        case .portGuessing: "birthday"
        case nil: "liveness"
        }
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 64)
        switch self {
        case .ping(let id):
            writer.write(Kind.ping.rawValue)
            writer.write(id)
        case .pong(let id, let observed, let isFiltered):
            writer.write((isFiltered ? Kind.filteredPong : .pong).rawValue)
            writer.write(id)
            observed.encode(into: &writer)
        case .punchRequest(let request):
            writer.write(Kind.punchRequest.rawValue)
            writer.write(UInt8((request.isAnswer ? 1 : 0) | (request.hasOpened ? 2 : 0)))
            writer.write(UInt8(bitPattern: request.portStep))
            writer.write(UInt8(request.candidates.count))
            for candidate in request.candidates { candidate.encode(into: &writer) }
        case .openRelay(let node):
            writer.write(Kind.openRelay.rawValue)
            writer.write(node)
        case .relayOpened(let node, let channel):
            writer.write(Kind.relayOpened.rawValue)
            writer.write(node)
            writer.write(channel)
        case .relayRefused(let node):
            writer.write(Kind.relayRefused.rawValue)
            writer.write(node)
        case .portGuessing(let step, let address):
            writer.write(Kind.portGuessing.rawValue)
            writer.write(step.rawValue)
            address.encode(into: &writer)
        }
        return writer.bytes
    }

    /// Ignores flags and fields added by later releases.
    package init(decoding body: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(body)
        let kind = Kind(rawValue: try reader.readByte())
        switch kind {
        case .ping:
            self = .ping(id: try reader.readUInt64())
        case .pong, .filteredPong:
            self = .pong(
                id: try reader.readUInt64(), observed: try SocketAddress(from: &reader),
                isFiltered: kind == .filteredPong)
        case .punchRequest:
            let flags = try reader.readByte()
            let step = Int8(bitPattern: try reader.readByte())
            let count = try reader.readByte()
            guard count <= PunchRequest.candidateLimit else { throw .field("address count") }
            var candidates: [SocketAddress] = []
            for _ in 0..<count { candidates.append(try SocketAddress(from: &reader)) }
            self = .punchRequest(
                PunchRequest(
                    isAnswer: flags & 1 != 0, hasOpened: flags & 2 != 0, portStep: step,
                    candidates: candidates))
        case .openRelay:
            self = .openRelay(to: try reader.readNodeID())
        case .relayOpened:
            self = .relayOpened(
                to: try reader.readNodeID(), channel: try reader.readUInt32())
        case .relayRefused:
            self = .relayRefused(to: try reader.readNodeID())
        case .portGuessing:
            let step: PortGuessingStep = try reader.readCase("step")
            self = .portGuessing(step, try SocketAddress(from: &reader))
        case nil:
            throw .field("path message kind")
        }
    }
}
