import MeshBase

/// Listeners that are not polled for a short time because accept(2) ran out of descriptors. Their
/// pending connections would otherwise cause a busy loop.
package struct PausedListeners {
    private var listeners: [(listener: StreamListener, token: UInt64)] = []
    /// When polling resumes, or `nil` if no listener is paused.
    package private(set) var deadline: BootInstant?

    /// Long enough to use no CPU time, and short enough that clients do not time out.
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

    /// Removes a listener that has been closed.
    package mutating func remove(token: UInt64) {
        listeners.removeAll { $0.token == token }
        if listeners.isEmpty { deadline = nil }
    }

    /// Resumes polling if the deadline has passed.
    package mutating func resume(with poller: borrowing ReadinessPoller, at now: BootInstant) {
        guard let due = deadline, due <= now else { return }
        for (listener, token) in listeners {
            try? poller.change(listener.descriptor, to: .input, token: token)
        }
        listeners = []
        deadline = nil
    }
}
