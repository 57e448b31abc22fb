import HTTPAPI
import LinuxIO
import NetAddress

/// Opens a listener for the web page when a login is created, and closes it when its last login
/// and session have expired. Without a listener, it has no socket, thread or timer.
package actor WebPageServer {
    /// The limit on addresses that clients choose. Each listener has a thread.
    package static let listenerLimit = 4

    private struct Listener {
        let address: APIAddress
        let site: WebSite
        let serving: Task<Void, any Error>
    }

    /// By requested address; `nil` is a free port on loopback.
    private var listeners: [SocketAddress?: Listener] = [:]
    private var isStopped = false

    package init() {}

    /// Returns the URL of a one-time login. Its code is in the fragment, which browsers do not send.
    ///
    /// - Parameter requested: `nil` for a free port on loopback.
    /// - Parameter api: the routes that the session may call.
    package func createLogin(_ access: WebAccess, at requested: SocketAddress?, api: APIRoutes)
        async throws(APIError) -> String
    {
        let listener: Listener
        if let open = listeners[requested] {
            listener = open
        } else {
            listener = try await listen(at: requested, api: api)
        }
        return "http://\(listener.address)/#login=\(listener.site.createLogin(access))"
    }

    /// Ends all logins and sessions.
    package func closeAll() async {
        let closing = listeners.values.map(\.serving)
        listeners = [:]
        for task in closing { task.cancel() }
        for task in closing { _ = await task.result }
    }

    /// Waits until the task is canceled, then closes permanently.
    package func run() async {
        let (never, continuation) = AsyncStream<Never>.makeStream()
        for await _ in never {}
        continuation.finish()
        isStopped = true
        await closeAll()
    }

    private func listen(at requested: SocketAddress?, api: APIRoutes) async throws(APIError)
        -> Listener
    {
        let server = try await Self.bind(requested)
        // Other requests can have run during the bind.
        let isFull = requested != nil && listeners.count { $0.key != nil } >= Self.listenerLimit
        if isStopped || isFull || listeners[requested] != nil {
            Task { try await server.close() }
            if let open = listeners[requested] { return open }
            throw isStopped
                ? APIError(.unavailable, "the node is stopping", fix: "start the node again")
                : APIError(
                    .refused, "the web page already listens on \(Self.listenerLimit) addresses",
                    fix: "use one of them, or run `edgevpn-swift ui --close` first")
        }
        let site = WebSite(api: api, now: SystemClock.boot)
        let serving = Task {
            // Leaving this scope cancels the server, and waits until it has closed.
            async let _ = server.run(authorizingIn: site.respond)
            repeat { try await Task.sleep(for: .seconds(1)) } while keeps(site, at: requested)
        }
        let listener = Listener(address: server.address, site: site, serving: serving)
        listeners[requested] = listener
        return listener
    }

    /// Removes a listener that is no longer in use, and returns whether it stays.
    private func keeps(_ site: WebSite, at requested: SocketAddress?) -> Bool {
        guard listeners[requested]?.site === site else { return false }
        if site.isInUse { return true }
        listeners[requested] = nil
        return false
    }

    private static func bind(_ requested: SocketAddress?) async throws(APIError) -> APIServer {
        let address = requested ?? SocketAddress(ip: .v4(0x7F00_0001), port: 0)
        do {
            return try await APIServer.bind(to: .tcp(address))
        } catch {
            let cause = (error as? APIListenError)?.cause ?? "\(error)"
            throw APIError(
                .unavailable, "the web page cannot listen on \(address): \(cause)",
                fix: "choose another address with --listen ADDRESS:PORT")
        }
    }
}
