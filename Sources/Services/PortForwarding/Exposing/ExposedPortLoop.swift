import ClusterPlan
import Configuration
import LinuxIO
import Logging
import MeshBase
import NetAddress
import Synchronization

/// The event loop that relays between peers and local servers. Used by one thread.
final class ExposedPortLoop: @unchecked Sendable {
    private let mailbox: ExposedPortMailbox
    /// The mesh and loopback interfaces. Binding to them excludes other clients, such as a LAN
    /// neighbor that routes the mesh's addresses here.
    private let devices: [String]
    let poller: ReadinessPoller
    let limitLog: LimitLog
    var endpoints: [UInt64: Endpoint] = [:]
    private var nextToken: UInt64 = 1
    private var ports: [ServicePort: ExposedPort] = [:]
    private var addresses: [IPAddress] = []
    private var listeners: [ExposedBinding: UInt64] = [:]
    var pausedListeners = PausedListeners()
    /// When to retry binding ports that were in use.
    private var retryAt: BootInstant?
    var streamCount = 0
    /// A reusable relay buffer, which avoids an allocation for each read.
    let chunk = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: 65_536)
    var flows: [ExposedFlow.Key: UInt64] = [:]
    /// When to check for idle flows.
    var flowsDue: BootInstant?

    enum Endpoint {
        case streams(StreamListener, ExposedBinding)
        case datagrams(DatagramSocket, ExposedBinding)
        case member(ExposedStream)
        case program(ExposedStream)
        case flow(ExposedFlow)
    }

    private static let doorbellToken: UInt64 = 0
    /// The longest delay until a port is bound after another process releases it.
    private static let retryInterval = Duration.seconds(2)

    init(_ mailbox: ExposedPortMailbox, device: String, _ logger: Logger) throws(SystemCallError) {
        self.mailbox = mailbox
        limitLog = LimitLog(logger)
        devices = [device, "lo"]
        poller = try ReadinessPoller()
        try poller.add(mailbox.doorbell.descriptor, .input, token: Self.doorbellToken)
    }

    deinit { chunk.deallocate() }

    func run() {
        while true {
            for event in poller.wait(milliseconds: pollTimeout()) {
                if event.token == Self.doorbellToken {
                    guard applyCommands() else { return endpoints.removeAll() }
                } else {
                    handle(event)
                }
            }
            let now = SystemClock.boot()
            pausedListeners.resume(with: poller, at: now)
            if let due = flowsDue, due <= now { expireIdleFlows(at: now) }
            if let due = retryAt, due <= now { openListeners() }
        }
    }

    private func pollTimeout() -> Int32 {
        let deadline = earlier(earlier(pausedListeners.deadline, retryAt), flowsDue)
        guard let deadline else { return -1 }
        let rest = (deadline - SystemClock.boot()).clampedNanoseconds / 1_000_000 + 1
        return Int32(clamping: max(0, min(rest, 60_000)))
    }

    private func handle(_ event: ReadinessPoller.Event) {
        // An earlier event in the same batch may have closed the socket.
        switch endpoints[event.token] {
        case .streams(let listener, let place): accept(listener, place, token: event.token)
        case .datagrams(let listener, let place): receive(listener, place)
        case .member(let stream): handleMember(of: stream, event)
        case .program(let stream): handleServer(of: stream, event)
        case .flow(let flow): handle(flow)
        case nil: break
        }
    }

    func watch(
        _ descriptor: Int32, _ interest: ReadinessPoller.Interest, _ endpoint: Endpoint
    ) -> UInt64? {
        let token = register(endpoint)
        guard (try? poller.add(descriptor, interest, token: token)) != nil else {
            endpoints[token] = nil
            return nil
        }
        return token
    }

    /// Assigns a token to an endpoint that is watched later.
    func register(_ endpoint: Endpoint) -> UInt64 {
        let token = nextToken
        nextToken += 1
        endpoints[token] = endpoint
        return token
    }

    func target(of place: ExposedBinding) -> ExposedPort? { ports[place.port] }

    // MARK: Commands

    /// Returns `false` if the thread should exit.
    private func applyCommands() -> Bool {
        let orders = mailbox.take()
        ports = Dictionary(orders.ports.map { ($0.port, $0) }) { first, _ in first }
        addresses = orders.addresses
        if !orders.isStopping {
            closeUnexposed()
            openListeners()
        }
        for waiter in orders.waiting { waiter.resume() }
        return !orders.isStopping
    }

    private var places: Set<ExposedBinding> {
        var places: Set<ExposedBinding> = []
        for port in ports.keys {
            for address in addresses {
                for device in devices {
                    places.insert(ExposedBinding(port: port, address: address, device: device))
                }
            }
        }
        return places
    }

    /// Closes the sockets of ports and addresses that are no longer exposed.
    private func closeUnexposed() {
        let places = places
        for (place, token) in listeners where !places.contains(place) {
            endpoints[token] = nil
            pausedListeners.remove(token: token)
            listeners[place] = nil
        }
        for endpoint in endpoints.values {
            switch endpoint {
            case .member(let stream) where !places.contains(stream.place):
                end(stream)
            case .flow(let flow)
            where !places.contains(flow.key.place)
                || ports[flow.key.place.port]?.target != flow.target:
                end(flow)
            case .streams, .datagrams, .member, .program, .flow: break
            }
        }
    }

    /// Opens the missing listeners.
    private func openListeners() {
        var problems: [ServicePort: SystemCallError] = [:]
        for place in places where listeners[place] == nil {
            do throws(SystemCallError) {
                listeners[place] = try open(place)
            } catch {
                problems[place.port] = error
            }
        }
        retryAt = problems.isEmpty ? nil : SystemClock.boot() + Self.retryInterval
        mailbox.report(problems)
    }

    private func open(_ place: ExposedBinding) throws(SystemCallError) -> UInt64? {
        let address = SocketAddress(ip: place.address, port: place.port.number)
        switch place.port.transport {
        case .tcp:
            let listener = try StreamListener(boundTo: address, device: place.device)
            return watch(listener.descriptor, .input, .streams(listener, place))
        case .udp:
            let listener = try DatagramSocket(boundTo: address, device: place.device)
            return watch(listener.descriptor, .input, .datagrams(listener, place))
        }
    }
}

/// The port, address and interface of a listener.
struct ExposedBinding: Hashable, Sendable {
    let port: ServicePort
    let address: IPAddress
    let device: String
}

/// Passes commands to the loop's thread, and errors back.
final class ExposedPortMailbox: Sendable {
    struct Commands {
        var ports: [ExposedPort] = []
        var addresses: [IPAddress] = []
        var isStopping = false
        /// Resumed once the commands have been applied.
        fileprivate(set) var waiting: [CheckedContinuation<Void, Never>] = []
    }

    private let orders = Mutex(Commands())
    private let latest = Mutex<[ServicePort: SystemCallError]>([:])
    let doorbell: Doorbell

    init() throws(SystemCallError) {
        doorbell = try Doorbell()
    }

    func post(_ change: (inout Commands) -> Void) {
        orders.withLock { change(&$0) }
        doorbell.ring()
    }

    /// Waits until the thread has applied all posted commands.
    func settle() async {
        await withCheckedContinuation { continuation in
            let isOver = orders.withLock { orders in
                if !orders.isStopping { orders.waiting.append(continuation) }
                return orders.isStopping
            }
            if isOver { continuation.resume() } else { doorbell.ring() }
        }
    }

    func take() -> Commands {
        doorbell.answer()
        return orders.withLock { orders in
            defer { orders.waiting = [] }
            return orders
        }
    }

    var problems: [ServicePort: SystemCallError] { latest.withLock { $0 } }

    func report(_ problems: [ServicePort: SystemCallError]) {
        latest.withLock { $0 = problems }
    }
}
