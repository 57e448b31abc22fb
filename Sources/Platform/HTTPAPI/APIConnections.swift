import NIOCore

/// A server's open connections and their requests. All connections share one event loop.
final class APIConnections: @unchecked Sendable {
    /// A dashboard, a few commands and some headroom.
    static let limit = 64

    /// Complete requests in arrival order, at most one per connection.
    let requests: AsyncStream<APIExchange>
    private let arrivals: AsyncStream<APIExchange>.Continuation
    /// Accessed only on the event loop.
    private var open: [ObjectIdentifier: APIConnection] = [:]

    init() {
        (requests, arrivals) = AsyncStream.makeStream()
    }

    /// Adds a connection. At the limit, closes the one that has been idle longest, preferring those
    /// without a pending request, so that a new client always gets in.
    func add(_ connection: APIConnection) {
        if open.count >= APIConnections.limit,
            let victim = open.values.min(by: {
                ($0.hasPendingRequest ? 1 : 0, $0.lastUse) < (
                    $1.hasPendingRequest ? 1 : 0, $1.lastUse
                )
            })
        {
            open[ObjectIdentifier(victim)] = nil
            victim.channel.close(promise: nil)
        }
        open[ObjectIdentifier(connection)] = connection
        connection.channel.closeFuture.whenComplete { [weak self, weak connection] _ in
            guard let connection else { return }
            self?.open[ObjectIdentifier(connection)] = nil
        }
    }

    func received(_ exchange: APIExchange) {
        arrivals.yield(exchange)
    }
}
