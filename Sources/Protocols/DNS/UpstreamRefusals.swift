/// The evidence that an upstream returns REFUSED to every query, and not only to some.
package struct UpstreamRefusals: Sendable {
    /// Enough that the A and AAAA queries for one blocked name do not count.
    private static let limit = 3

    private var consecutive = 0
    /// The last question that got any other response code.
    private var lastAccepted: DNSQuestion?

    package init() {}

    package mutating func record(_ code: ResponseCode, for question: DNSQuestion) {
        if code == .refused {
            consecutive = min(consecutive + 1, Self.limit)
        } else {
            consecutive = 0
            lastAccepted = question
        }
    }

    var hasReachedLimit: Bool { consecutive == Self.limit }

    /// Whether the upstream refused the latest queries, and now also refuses the last one that it
    /// accepted.
    ///
    /// - Parameter send: queries the upstream, and returns `nil` if it does not respond.
    package func coverAllQueries(send: (DNSQuestion) -> ResponseCode?) -> Bool {
        hasReachedLimit && (lastAccepted.map { send($0) == .refused } ?? true)
    }
}
