import MeshBase
import NetAddress

/// A socket server that an ``EventLoop`` drives. Every method is called on the loop's thread.
package protocol EventLoopService: AnyObject, Sendable {
    associatedtype Commands: Sendable
    /// What a watched descriptor belongs to.
    associatedtype Endpoint
    /// What a TCP listener is for.
    associatedtype Purpose

    /// Handles the timeouts that are due before each wait. Returns the next deadline.
    func advance(to now: BootInstant) -> BootInstant?
    /// Called after each wait, before its events are handled.
    func didWake()
    func apply(_ commands: Commands)
    func handle(_ event: ReadinessPoller.Event, at endpoint: Endpoint)
    func accept(_ socket: StreamSocket, from peer: SocketAddress, for purpose: Purpose)
    /// Called when a listener is paused because descriptors or memory ran out.
    func didPauseListener(_ error: SystemCallError)
    func willStop()
}

extension EventLoopService {
    package func didWake() {}
    package func didPauseListener(_ error: SystemCallError) {}
    package func willStop() {}
}

/// Runs a service on its own thread. Once it has started, other threads use only its ``Mailbox``.
///
/// A token identifies each listener and endpoint. Tokens are never reused, and 0 is never assigned.
package final class EventLoop<Service: EventLoopService>: @unchecked Sendable {
    package let poller: ReadinessPoller
    package private(set) var endpoints: [UInt64: Service.Endpoint] = [:]
    private let mailbox: Mailbox<Service.Commands>
    package private(set) var listeners:
        [UInt64: (socket: StreamListener, purpose: Service.Purpose)] = [:]
    private var pausedListeners = PausedListeners()
    private var lastToken: UInt64 = 0

    private static var mailboxToken: UInt64 { 0 }
    /// Connections accepted before the other sockets are served.
    private static var acceptBurst: Int { 64 }

    package init(_ mailbox: Mailbox<Service.Commands>) throws(SystemCallError) {
        self.mailbox = mailbox
        poller = try ReadinessPoller()
        try poller.add(mailbox.bell.descriptor, .input, token: Self.mailboxToken)
    }

    /// Starts the thread, which runs until the mailbox is stopped.
    package func start(_ service: Service, name: String) throws(SystemCallError) -> WorkerThread {
        try WorkerThread(name: name) { [self] in run(service) }
    }

    /// Registers an endpoint that adds its descriptor to ``poller`` itself.
    ///
    /// - Parameter token: From ``makeToken()``.
    package func register(_ endpoint: Service.Endpoint, as token: UInt64) {
        endpoints[token] = endpoint
    }

    package func makeToken() -> UInt64 {
        lastToken += 1
        return lastToken
    }

    package func watch(
        _ descriptor: Int32, _ endpoint: Service.Endpoint,
        for interest: ReadinessPoller.Interest = .input
    ) throws(SystemCallError) -> UInt64 {
        let token = makeToken()
        try poller.add(descriptor, interest, token: token)
        endpoints[token] = endpoint
        return token
    }

    package func listen(
        on socket: StreamListener, for purpose: Service.Purpose
    ) throws(SystemCallError) -> UInt64 {
        let token = makeToken()
        try poller.add(socket.descriptor, .input, token: token)
        listeners[token] = (socket, purpose)
        return token
    }

    /// Releases a listener or an endpoint. Returns `false` if it was already released.
    @discardableResult
    package func remove(_ token: UInt64) -> Bool {
        if endpoints.removeValue(forKey: token) != nil { return true }
        pausedListeners.remove(token: token)
        return listeners.removeValue(forKey: token) != nil
    }

    private func run(_ service: Service) {
        defer {
            service.willStop()
            (endpoints, listeners, pausedListeners) = ([:], [:], PausedListeners())
        }
        while true {
            let now = SystemClock.boot()
            pausedListeners.resume(with: poller, at: now)
            let deadline = earlier(service.advance(to: now), pausedListeners.deadline)
            let timeout = deadline == nil ? -1 : pollTimeout(until: deadline)
            let events = poller.wait(milliseconds: timeout)
            service.didWake()
            // An earlier event in the batch may have removed a token.
            for event in events {
                if let endpoint = endpoints[event.token] {
                    service.handle(event, at: endpoint)
                } else if event.token == Self.mailboxToken {
                    let contents = mailbox.take()
                    if !contents.isStopping { service.apply(contents.commands) }
                    for waiter in contents.waiters { waiter.resume() }
                    if contents.isStopping { return }
                } else {
                    accept(at: event.token, service)
                }
            }
        }
    }

    private func accept(at token: UInt64, _ service: Service) {
        guard let (listener, purpose) = listeners[token] else { return }
        do throws(SystemCallError) {
            for _ in 0..<Self.acceptBurst {
                guard let (socket, peer) = try listener.accept() else { return }
                service.accept(socket, from: peer, for: purpose)
            }
        } catch {
            pausedListeners.add(listener, token: token, of: poller, at: SystemClock.boot())
            service.didPauseListener(error)
        }
    }
}
