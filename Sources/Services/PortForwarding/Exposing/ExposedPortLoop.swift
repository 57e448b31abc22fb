import ClusterModel
import Configuration
import LinuxIO
import Logging
import MeshBase
import NetAddress
import Synchronization

/// Relays between peers and local servers. Used by one thread.
final class ExposedPortLoop: EventLoopService, @unchecked Sendable {
    /// Only the latest value of each is kept.
    struct Commands {
        var ports: [ExposedPort]?
        var addresses: [IPAddress]?
    }

    /// The errors of ports that could not be opened. Any thread may read them.
    let problems = Mutex<[ServicePort: SystemCallError]>([:])
    /// The mesh and loopback interfaces. Binding to them excludes other clients, such as a LAN
    /// neighbor that routes the mesh's addresses here.
    private let devices: [String]
    let loop: EventLoop<ExposedPortLoop>
    let limitLog: LimitLog
    private var ports: [ServicePort: ExposedPort] = [:]
    private var addresses: [IPAddress] = []
    private var listeners: [ExposedBinding: UInt64] = [:]
    /// When to retry binding ports that were in use.
    private var retryAt: BootInstant?
    var streamCount = 0
    /// A reusable relay buffer, which avoids an allocation for each read.
    let chunk = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: 65_536)
    var flows: [ExposedFlow.Key: ExposedFlow] = [:]
    /// When to check for idle flows.
    var flowsDue: BootInstant?

    enum Endpoint {
        case datagrams(DatagramSocket, ExposedBinding)
        case member(ExposedStream)
        case program(ExposedStream)
        case flow(ExposedFlow)
    }

    /// The longest delay until a port is bound after another process releases it.
    private static let retryInterval = Duration.seconds(2)

    init(_ mailbox: Mailbox<Commands>, device: String, _ logger: Logger) throws(SystemCallError) {
        limitLog = LimitLog(logger)
        devices = [device, "lo"]
        loop = try EventLoop(mailbox)
    }

    deinit { chunk.deallocate() }

    func advance(to now: BootInstant) -> BootInstant? {
        if let due = flowsDue, due <= now { expireIdleFlows(at: now) }
        if let due = retryAt, due <= now { openListeners() }
        return earlier(retryAt, flowsDue)
    }

    func handle(_ event: ReadinessPoller.Event, at endpoint: Endpoint) {
        switch endpoint {
        case .datagrams(let listener, let binding): receive(listener, binding)
        case .member(let stream): handleMember(of: stream, event)
        case .program(let stream): handleServer(of: stream, event)
        case .flow(let flow): handle(flow)
        }
    }

    func didPauseListener(_ error: SystemCallError) {
        limitLog.report("an exposed port is not accepting connections: \(error)")
    }

    func willStop() { flows = [:] }

    func target(of binding: ExposedBinding) -> ExposedPort? { ports[binding.port] }

    // MARK: Commands

    func apply(_ commands: Commands) {
        if let exposed = commands.ports {
            ports = Dictionary(exposed.map { ($0.port, $0) }) { first, _ in first }
        }
        addresses = commands.addresses ?? addresses
        closeUnexposed()
        openListeners()
    }

    private var bindings: Set<ExposedBinding> {
        var bindings: Set<ExposedBinding> = []
        for port in ports.keys {
            for address in addresses {
                for device in devices {
                    bindings.insert(ExposedBinding(port: port, address: address, device: device))
                }
            }
        }
        return bindings
    }

    /// Closes the sockets of ports and addresses that are no longer exposed.
    private func closeUnexposed() {
        let bindings = bindings
        for (binding, token) in listeners where !bindings.contains(binding) {
            loop.remove(token)
            listeners[binding] = nil
        }
        for endpoint in loop.endpoints.values {
            switch endpoint {
            case .member(let stream) where !bindings.contains(stream.binding):
                end(stream)
            case .flow(let flow)
            where !bindings.contains(flow.key.binding)
                || ports[flow.key.binding.port]?.target != flow.target:
                end(flow)
            case .datagrams, .member, .program, .flow: break
            }
        }
    }

    /// Opens the missing listeners.
    private func openListeners() {
        var problems: [ServicePort: SystemCallError] = [:]
        for binding in bindings where listeners[binding] == nil {
            do throws(SystemCallError) {
                listeners[binding] = try open(binding)
            } catch {
                problems[binding.port] = error
            }
        }
        retryAt = problems.isEmpty ? nil : SystemClock.boot() + Self.retryInterval
        self.problems.withLock { [problems] in $0 = problems }
    }

    private func open(_ binding: ExposedBinding) throws(SystemCallError) -> UInt64 {
        let address = SocketAddress(ip: binding.address, port: binding.port.number)
        switch binding.port.transport {
        case .tcp:
            let listener = try StreamListener(boundTo: address, device: binding.device)
            return try loop.listen(on: listener, for: binding)
        case .udp:
            let listener = try DatagramSocket(boundTo: address, device: binding.device)
            return try loop.watch(listener.descriptor, .datagrams(listener, binding))
        }
    }
}

/// The port, address and interface of a listener.
struct ExposedBinding: Hashable, Sendable {
    let port: ServicePort
    let address: IPAddress
    let device: String
}
