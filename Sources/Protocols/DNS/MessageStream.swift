/// Splits a byte stream into DNS messages, each with a two-byte length prefix (RFC 1035 section
/// 4.2.2).
package struct MessageStream {
    private var input: [UInt8] = []
    /// Where in `input` the next message begins.
    private var position = 0

    package init() {}

    /// The number of buffered bytes not yet returned as a message.
    package var unreadCount: Int { input.count - position }

    /// Calls `read` to append received bytes to the buffer.
    package mutating func fill<Outcome>(_ read: (inout [UInt8]) -> Outcome) -> Outcome {
        // Compact here, not after each message: a client may send thousands in one read.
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
