import MeshBase

/// Listeners that nobody watches for a moment, since there are no descriptors for what waits there:
/// it would wake their thread again and again.
package struct PausedListeners {
    private var listeners: [(listener: StreamListener, token: UInt64)] = []
    /// When they are watched again; `nil` when there are none.
    package private(set) var deadline: BootInstant?

    /// Long enough to cost nothing, short enough that no client has given up.
    private static let pause = Duration.seconds(1)

    package init() {}

    package mutating func add(
        _ listener: StreamListener, token: UInt64, of poller: borrowing ReadinessPoller,
        at now: BootInstant
    ) {
        try? poller.change(listener.descriptor, to: [], token: token)
        listeners.append((listener, token))
        deadline = deadline ?? now + Self.pause
    }

    /// For a listener that is closed.
    package mutating func remove(token: UInt64) {
        listeners.removeAll { $0.token == token }
        if listeners.isEmpty { deadline = nil }
    }

    /// Watches them again when it is time.
    package mutating func resume(with poller: borrowing ReadinessPoller, at now: BootInstant) {
        guard let due = deadline, due <= now else { return }
        for (listener, token) in listeners {
            try? poller.change(listener.descriptor, to: .input, token: token)
        }
        listeners = []
        deadline = nil
    }
}
