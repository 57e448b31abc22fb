import DNS
import LinuxIO
import MeshBase
import NetAddress
import Synchronization

/// The configuration of a node's DNS server.
package struct DNSServerConfiguration: Sendable {
    /// Addresses to always listen on, in addition to those passed to ``DNSServer/listen(on:)``.
    package var fixedAddresses: [SocketAddress]
    /// The port on overlay addresses.
    package var port: UInt16 = 53
    package var upstreams: [SocketAddress]
    /// Files in resolv.conf format that override ``upstreams``. The first file that lists a server
    /// other than this one is used, and changes are reloaded.
    package var upstreamFiles: [String] = []
    /// The DNS over TLS upstreams, including those of routes, with the name that each certificate
    /// must match. An empty name means the address.
    package var secureUpstreams: [SocketAddress: String] = [:]
    /// The clients allowed in addition to the mesh. If empty, all clients are allowed.
    package var clients: [IPPrefix]
    /// Whether this machine's containers are also allowed.
    package var servesContainers = false
    package var cacheCapacity: Int = 10_000
    /// Upstreams for specific suffixes.
    package var routes: [ResolverRoute] = []
    /// Suffixes whose names may resolve to private addresses, in addition to those with a route.
    package var localSuffixes: [DNSName] = []
    /// The rate limit per source address; 0 means unlimited.
    package var queriesPerSecond: Int = 200
    /// Called on the server's thread for every response. Off by default, because queries reveal
    /// user activity.
    package var queryLog: (@Sendable (AnsweredQuery) -> Void)?

    package init(
        fixedAddresses: [SocketAddress] = [], upstreams: [SocketAddress] = [],
        clients: [IPPrefix] = []
    ) {
        self.fixedAddresses = fixedAddresses
        self.upstreams = upstreams
        self.clients = clients
    }

    /// Without upstreams and routes, which depend on the listeners.
    var resolver: ResolverConfiguration {
        var settings = ResolverConfiguration(
            localSuffixes: localSuffixes, clients: clients, cacheCapacity: cacheCapacity,
            queriesPerSecond: queriesPerSecond, logsQueries: queryLog != nil)
        settings.secureUpstreams = Set(secureUpstreams.keys)
        // A server that the operator specified by a private address exists to resolve private names.
        settings.localUpstreams = Set(upstreams.filter { isPrivateAddress($0.ip) })
        if !upstreams.isEmpty { settings.localUpstreams.formUnion(HostDNSServer.addresses) }
        return settings
    }

    var upstreamFile: UpstreamFile? { upstreamFiles.isEmpty ? nil : UpstreamFile(upstreamFiles) }

    var certificateNames: [SocketAddress: String] { secureUpstreams.filter { !$0.value.isEmpty } }
}

/// Serves DNS over UDP and TCP on its own thread.
///
/// Other threads pass tables, addresses and upstreams through a mailbox, so they and the queries
/// never block each other.
package final class DNSServer: Sendable {
    private let mailbox: DNSServerMailbox
    private let warn: @Sendable (String) -> Void
    private let state: Mutex<State>

    private struct State: ~Copyable {
        var thread: WorkerThread?
        var listeners: [SocketAddress: DNSListener] = [:]
        var failures: [SocketAddress: SystemCallError] = [:]
        var configuration: DNSServerConfiguration
        var localClients: LocalClients = LocalClients()
        /// The DNS routes that peers advertise for their subnets.
        var offeredRoutes: [ResolverRoute] = []

        var allowedLocalClients: LocalClients {
            var clients = localClients
            if !configuration.servesContainers { clients.containers = AccessList() }
            return clients
        }
    }

    /// Starts the thread. Until ``listen(on:)`` is called, only the fixed addresses are bound.
    ///
    /// - Parameter warn: called on any thread, if an address cannot be bound or TLS fails.
    package init(
        _ configuration: DNSServerConfiguration, table: NameTable,
        warn: @escaping @Sendable (String) -> Void
    ) throws(SystemCallError) {
        self.warn = warn
        mailbox = try DNSServerMailbox()
        state = Mutex(State(thread: nil, configuration: configuration))
        let service = try DNSServerLoop(configuration, table: table, mailbox: mailbox, warn: warn)
        start(try service.loop.start(service, name: "evpn-names"))
        listen(on: [])
    }

    private func start(_ thread: consuming WorkerThread) {
        var slot: WorkerThread? = consume thread
        state.withLock { $0.thread = slot.take() }
    }

    deinit {
        stop()
    }

    /// Replaces the DNS records, starting with the next query.
    package func publish(_ table: NameTable) {
        mailbox.post { $0.table = table }
    }

    /// Listens on exactly `addresses` and the fixed addresses, over UDP and TCP. Existing listeners
    /// are not interrupted. A bind failure is a warning, and is retried on the next call.
    package func listen(on addresses: [SocketAddress]) {
        let fixed = state.withLock { $0.configuration.fixedAddresses }
        let wanted = Set(addresses + fixed)
        let effective = state.withLock { state -> (listeners: [DNSListener], Forwarding) in
            for address in state.listeners.keys where !wanted.contains(address) {
                state.listeners[address] = nil
            }
            let known = exchange(&state.failures, with: [:])
            for address in wanted where state.listeners[address] == nil {
                // An address that the operator configured is bound exclusively.
                let isShared = address.port == 53 && !fixed.contains(address)
                do throws(SystemCallError) {
                    state.listeners[address] =
                        try isShared
                        ? DNSListener.shared(address, warn: warn) : DNSListener.exclusive(address)
                } catch {
                    state.failures[address] = error
                    if known[address] == nil { warn("cannot listen on \(address): \(error)") }
                }
            }
            return (Array(state.listeners.values), forwarding(state))
        }
        mailbox.post {
            $0.listeners = effective.listeners
            $0.forwarding = effective.1
        }
    }

    /// Listens on a node's overlay addresses at the configured port.
    package func listen(ipv4: IPAddress?, ipv6: IPAddress) {
        let addresses = [ipv4, ipv6].compactMap { $0 }
        let port = state.withLock { $0.configuration.port }
        listen(on: addresses.map { SocketAddress(ip: $0, port: port) })
    }

    /// Replaces the addresses and container subnets that count as local clients.
    package func setLocalClients(_ clients: LocalClients) {
        state.withLock { state in
            state.localClients = clients
            let allowed = state.allowedLocalClients
            mailbox.post { $0.localClients = allowed }
        }
    }

    /// Replaces the upstreams, the routes, the allowed clients and the query log. The sockets stay
    /// open, and a query that waits for a removed upstream is retried with a new one.
    package func configure(_ configuration: DNSServerConfiguration) {
        state.withLock { state in
            state.configuration = configuration
            let (forwarding, allowed) = (forwarding(state), state.allowedLocalClients)
            mailbox.post {
                ($0.configuration, $0.forwarding) = (configuration, forwarding)
                $0.localClients = allowed
            }
        }
    }

    /// Replaces the DNS routes that peers advertise. A configured route for the same suffix takes
    /// precedence.
    ///
    /// - Returns: whether the routes changed.
    package func setAdvertisedRoutes(_ routes: [ResolverRoute]) -> Bool {
        let effective = state.withLock { state -> Forwarding? in
            guard state.offeredRoutes != routes else { return nil }
            state.offeredRoutes = routes
            return forwarding(state)
        }
        guard let effective else { return false }
        mailbox.post { $0.forwarding = effective }
        return true
    }

    /// The suffixes that peers advertise.
    package var advertisedSuffixes: [DNSName] {
        let (own, offered) = state.withLock { ($0.configuration.routes, $0.offeredRoutes) }
        return own.adding(offered).dropFirst(own.count).map(\.suffix)
    }

    /// Forwards queries to the exit node, unless the operator configured upstreams. The servers in
    /// the machine's own files may be on the local network.
    ///
    /// - Parameter servers: `nil` for the default upstreams, or empty while the exit node is
    ///   unreachable.
    package func setExit(_ servers: [SocketAddress]?) {
        mailbox.post { $0.exit = .some(servers) }
    }

    private func forwarding(_ state: borrowing State) -> Forwarding {
        Forwarding(
            upstreams: state.configuration.upstreams,
            routes: state.configuration.routes.adding(state.offeredRoutes))
    }

    /// The current listen addresses, with the ports that the kernel assigned.
    package var addresses: [SocketAddress] {
        state.withLock { $0.listeners.values.map(\.localAddress) }
            .sorted { ($0.ip, $0.port) < ($1.ip, $1.port) }
    }

    /// The addresses that the last call of ``listen(on:)`` could not bind.
    package var listenFailures: [SocketAddress: SystemCallError] { state.withLock { $0.failures } }

    package var counters: ResolverCounters { mailbox.counters }

    /// The current upstreams for names outside the mesh.
    package var upstreams: [SocketAddress] { mailbox.upstreams }

    /// The upstreams that returned REFUSED to the latest queries.
    package var refusals: [SocketAddress: UpstreamRefusals] { mailbox.refusals }

    /// Stops the thread and closes all sockets. Idempotent.
    package func stop() {
        mailbox.commands.stop()
        let thread = state.withLock { state in
            state.listeners = [:]
            return state.thread.take()
        }
        if let thread { thread.join() }
    }
}

/// Whether `upstream` is one of the server's own listen addresses.
func isOwn(_ upstream: SocketAddress, _ own: [SocketAddress]) -> Bool {
    own.contains { listener in
        listener.port == upstream.port
            && (listener.ip == upstream.ip || listener.ip.isUnspecified && upstream.ip.isLoopback)
    }
}

/// The upstreams for names outside the mesh.
struct Forwarding {
    var upstreams: [SocketAddress] = []
    /// The configured and the advertised routes.
    var routes: [ResolverRoute] = []
}

/// Passes updates to the server's thread. Only the latest value of each is kept.
final class DNSServerMailbox: Sendable {
    struct Commands {
        var configuration: DNSServerConfiguration?
        var table: NameTable?
        var listeners: [DNSListener]?
        var forwarding: Forwarding?
        var localClients: LocalClients?
        /// Overrides the servers in the machine's files.
        var exit: [SocketAddress]??
    }

    let commands: Mailbox<Commands>
    private let latest = Mutex(
        (
            counters: ResolverCounters(), upstreams: [SocketAddress](),
            refusals: [SocketAddress: UpstreamRefusals]()
        ))

    init() throws(SystemCallError) {
        commands = try Mailbox(empty: Commands())
    }

    func post(_ change: (inout Commands) -> Void) { commands.post(change) }

    var counters: ResolverCounters { latest.withLock { $0.counters } }
    var upstreams: [SocketAddress] { latest.withLock { $0.upstreams } }
    var refusals: [SocketAddress: UpstreamRefusals] { latest.withLock { $0.refusals } }

    func report(
        _ counters: ResolverCounters, _ upstreams: [SocketAddress],
        _ refusals: [SocketAddress: UpstreamRefusals]
    ) {
        latest.withLock { $0 = (counters, upstreams, refusals) }
    }
}
