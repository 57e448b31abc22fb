/// Splits a stream into datagrams, each of which has a two-byte length prefix
/// (docs/development/protocols/paths.md).
package struct StreamFraming {
    private var input: [UInt8] = []
    /// Where in `input` the next frame begins.
    private var position = 0
    /// The maximum accepted datagram size.
    package var limit: Int

    /// The limit until this node has responded: enough for a hello
    /// (docs/development/protocols/envelope.md).
    package static let unauthenticatedLimit = 1_232
    /// The maximum UDP payload (RFC 768), so that the limit is the same on every transport.
    package static let memberLimit = 65_507

    package init(limit: Int) {
        self.limit = limit
    }

    package mutating func append(_ bytes: [UInt8]) {
        if position > 0 {
            input.removeFirst(position)
            position = 0
        }
        input += bytes
    }

    package enum Outcome: Equatable {
        case datagram(ArraySlice<UInt8>)
        case incomplete
        /// The frame length is invalid.
        case broken
    }

    package mutating func next() -> Outcome {
        guard input.count - position >= 2 else { return .incomplete }
        let length = Int(input[position]) << 8 | Int(input[position + 1])
        guard length > 0, length <= limit else { return .broken }
        let end = position + 2 + length
        guard input.count >= end else { return .incomplete }
        defer { position = end }
        return .datagram(input[position + 2..<end])
    }
}
