/// The receiving side of a stream of DNS messages, each behind two bytes of length (RFC 1035
/// section 4.2.2).
package struct MessageStream {
    private var input: [UInt8] = []
    /// Where in `input` the next message begins.
    private var position = 0

    package init() {}

    /// Bytes that no message was made of yet.
    package var unreadCount: Int { input.count - position }

    /// Lets `read` append what has arrived.
    package mutating func fill<Outcome>(_ read: (inout [UInt8]) -> Outcome) -> Outcome {
        // Here and not behind each message: a stranger may send thousands in one piece.
        if position > 0 {
            input.removeFirst(position)
            position = 0
        }
        return read(&input)
    }

    /// The next complete message, without its length.
    package mutating func next() -> [UInt8]? {
        guard unreadCount >= 2 else { return nil }
        let start = position + 2
        let end = start + Int(loadUInt16(input, at: position))
        guard input.count >= end else { return nil }
        position = end
        return Array(input[start..<end])
    }
}
