import NIOCore

/// The open connections of a server, which all live on one event loop, and what they ask.
final class APIConnections: @unchecked Sendable {
    /// A dashboard, a few commands and some headroom.
    static let limit = 64

    /// Complete requests in the order of their arrival; at most one of each connection.
    let requests: AsyncStream<APIExchange>
    private let arrivals: AsyncStream<APIExchange>.Continuation
    /// Touched on the event loop alone.
    private var open: [ObjectIdentifier: APIConnection] = [:]

    init() {
        (requests, arrivals) = AsyncStream.makeStream()
    }

    /// Takes a new connection in. When there are too many, the one that was silent the longest ends,
    /// rather one that asks nothing than one that waits for an answer: whoever comes gets in.
    func add(_ connection: APIConnection) {
        if open.count >= APIConnections.limit,
            let victim = open.values.min(by: {
                ($0.isAnswering ? 1 : 0, $0.lastUse) < ($1.isAnswering ? 1 : 0, $1.lastUse)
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
