import Bootstrap
import Configuration
import Dispatch
import Glibc
import HTTPAPI
import Logging
import MeshBase
import MeshNode
import NetAddress
import Operations
import Runtime
import Synchronization

/// A running node with its threads, state directory and four TCP listeners, but no interface and no
/// peers. It lives as long as the process, which Tests/FuzzTests/isolated starts.
struct Daemon {
    enum Listener: UInt16, CaseIterable {
        case api = 7_001
        case names, streams, proxy

        var address: SocketAddress { SocketAddress(ip: .v4(0x7F00_0001), port: rawValue) }
    }

    static let bearer = "fuzz"
    static let shared = wait { try await Daemon() }

    let disk: String
    let runtime: NodeRuntime

    private init() async throws {
        guard let path = getenv("FUZZ_DISK") else {
            preconditionFailure("this fills a disk: start it by Tests/FuzzTests/isolated")
        }
        disk = String(cString: path)
        var request = TokenRequest()
        request.policy = BootstrapPolicy(voterLimit: 3)
        var random = SeededGenerator(seed: 1)
        let token = try NetworkToken.make(request, random: &random).token
        let logger = Logger(label: "fuzz") { _ in SwiftLogNoOpLogHandler() }
        let config = Self.config(on: disk)
        let service = try Self.keepingTrapHandlers {
            try NodeService(config, token: token, logger: logger) { _, _, _ in NoOpExecutor() }
        }
        runtime = service.runtime
        let node = RunningNode(runtime, zone: "mesh.internal", version: "0")
        let server = try await APIServer.bind(to: .tcp(Listener.api.address))
        server.admit(bearer: Self.bearer)
        Self.keepRunning { try await service.run() }
        Self.keepRunning { try await server.run(APIRoutes(on: node)) }
        // The node responds only once it is listening.
        _ = await runtime.status()
    }

    private static func config(on disk: String) -> DaemonOptions {
        var config = DaemonOptions(hostname: "a")
        config.stateDirectory = disk
        config.listenPort = Listener.streams.rawValue
        config.dns = .address(Listener.names.address)
        config.proxy.address = Listener.proxy.address
        config.interfaceName = nil
        config.clusterKind = .etcd
        config.dnsUpstreams = []
        config.dnsIntegration = .off
        config.dhtMode = .off
        config.mapsPorts = false
        config.usesLocalDiscovery = false
        return config
    }

    /// Restores libFuzzer's signal handlers, which save the input, after the node installs its own.
    private static func keepingTrapHandlers(_ make: () throws -> NodeService) rethrows
        -> NodeService
    {
        let signals = [SIGILL, SIGTRAP, SIGABRT, SIGFPE, SIGBUS, SIGSEGV]
        var handlers = signals.map { _ in sigaction() }
        for (index, signal) in signals.enumerated() { sigaction(signal, nil, &handlers[index]) }
        defer {
            for (index, signal) in signals.enumerated() { sigaction(signal, &handlers[index], nil) }
        }
        return try make()
    }

    private static func keepRunning(_ service: @escaping @Sendable () async throws -> Void) {
        Task.detached {
            do { try await service() } catch { fatalError("the node ends: \(error)") }
            fatalError("the node ends")
        }
    }
}

/// Blocks the fuzzer's thread until `work` is done; an error traps.
func wait<Value: Sendable>(for work: @escaping @Sendable () async throws -> Value) -> Value {
    let outcome = Outcome<Value>()
    Task.detached {
        do {
            let value = try await work()
            outcome.value.withLock { $0 = value }
            outcome.done.signal()
        } catch {
            fatalError("\(error)")
        }
    }
    outcome.done.wait()
    guard let value = outcome.value.withLock({ $0 }) else { fatalError("done without a value") }
    return value
}

private final class Outcome<Value: Sendable>: Sendable {
    let value = Mutex<Value?>(nil)
    let done = DispatchSemaphore(value: 0)
}
