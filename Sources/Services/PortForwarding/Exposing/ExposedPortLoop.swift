import ClusterPlan
import Configuration
import LinuxIO
import Logging
import MeshBase
import NetAddress
import Synchronization

/// The thread that carries bytes between members and programs of this machine. Used by one thread alone.
final class ExposedPortLoop: @unchecked Sendable {
    private let mailbox: ExposedPortMailbox
    /// Those by which members and this machine's own programs come. Nobody else gets in, such as a
    /// neighbour who routes the mesh's addresses here.
    private let devices: [String]
    let poller: ReadinessPoller
    let limitLog: LimitLog
    var endpoints: [UInt64: Endpoint] = [:]
    private var nextToken: UInt64 = 1
    private var ports: [ServicePort: ExposedPort] = [:]
    private var addresses: [IPAddress] = []
    private var listeners: [ExposedPlace: UInt64] = [:]
    var pausedListeners = PausedListeners()
    /// When to try again what another program had.
    private var retryAt: BootInstant?
    var streamCount = 0
    /// What is on its way, so that not every part needs memory of its own.
    let chunk = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: 65_536)
    var flows: [ExposedFlow.Key: UInt64] = [:]
    /// When to look for silent ones.
    var flowsDue: BootInstant?

    enum Endpoint {
        case streams(StreamListener, ExposedPlace)
        case datagrams(DatagramSocket, ExposedPlace)
        case member(ExposedStream)
        case program(ExposedStream)
        case flow(ExposedFlow)
    }

    private static let doorbellToken: UInt64 = 0
    /// Whoever ends the program that had the port waits no longer.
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
                    guard takeOrders() else { return endpoints.removeAll() }
                } else {
                    handle(event)
                }
            }
            let now = SystemClock.boot()
            pausedListeners.resume(with: poller, at: now)
            if let due = flowsDue, due <= now { endSilentFlows(at: now) }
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
        // A socket that an earlier event of the same round closed is no longer here.
        switch endpoints[event.token] {
        case .streams(let listener, let place): accept(listener, place, token: event.token)
        case .datagrams(let listener, let place): receive(listener, place)
        case .member(let stream): handleMember(of: stream, event)
        case .program(let stream): handleProgram(of: stream, event)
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

    /// Names an endpoint that is watched later.
    func register(_ endpoint: Endpoint) -> UInt64 {
        let token = nextToken
        nextToken += 1
        endpoints[token] = endpoint
        return token
    }

    func target(of place: ExposedPlace) -> ExposedPort? { ports[place.port] }

    // MARK: Orders

    /// False when the thread shall end.
    private func takeOrders() -> Bool {
        let orders = mailbox.take()
        ports = Dictionary(orders.ports.map { ($0.port, $0) }) { first, _ in first }
        addresses = orders.addresses
        if !orders.isStopping {
            closeOthers()
            openListeners()
        }
        for waiter in orders.waiting { waiter.resume() }
        return !orders.isStopping
    }

    private var places: Set<ExposedPlace> {
        var places: Set<ExposedPlace> = []
        for port in ports.keys {
            for address in addresses {
                for device in devices {
                    places.insert(ExposedPlace(port: port, address: address, device: device))
                }
            }
        }
        return places
    }

    /// Closes what belongs to ports and addresses that are exposed no more.
    private func closeOthers() {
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

    /// Listens where nobody does yet.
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

    private func open(_ place: ExposedPlace) throws(SystemCallError) -> UInt64? {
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

/// Where an exposed port is listened on.
struct ExposedPlace: Hashable, Sendable {
    let port: ServicePort
    let address: IPAddress
    let device: String
}

/// What others want from the thread, and what came of it.
final class ExposedPortMailbox: Sendable {
    struct Orders {
        var ports: [ExposedPort] = []
        var addresses: [IPAddress] = []
        var isStopping = false
        /// Told once all this is so.
        fileprivate(set) var waiting: [CheckedContinuation<Void, Never>] = []
    }

    private let orders = Mutex(Orders())
    private let latest = Mutex<[ServicePort: SystemCallError]>([:])
    let doorbell: Doorbell

    init() throws(SystemCallError) {
        doorbell = try Doorbell()
    }

    func post(_ change: (inout Orders) -> Void) {
        orders.withLock { change(&$0) }
        doorbell.ring()
    }

    /// Returns when the thread has done what was posted so far.
    func settle() async {
        await withCheckedContinuation { continuation in
            let isOver = orders.withLock { orders in
                if !orders.isStopping { orders.waiting.append(continuation) }
                return orders.isStopping
            }
            if isOver { continuation.resume() } else { doorbell.ring() }
        }
    }

    func take() -> Orders {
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
