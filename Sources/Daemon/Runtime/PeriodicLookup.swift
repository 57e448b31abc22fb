import Configuration
import LinuxIO
import MeshBase
import NetAddress
import Synchronization

/// Resolves a list of hostnames periodically, because DNS records change, and whenever the list
/// changes.
final class PeriodicLookup: Sendable {
    private let requests = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

    /// When ``refreshHostnames()`` next has an effect; `nil` if the list has only IP addresses.
    private let nextEarlyLookup: Mutex<BootInstant?> = Mutex(nil)

    private static let shortestInterval: Duration = .seconds(3)

    func refresh() { requests.continuation.yield() }

    /// Resolves the hostnames early, unless that has just happened.
    func refreshHostnames() {
        if nextEarlyLookup.withLock({ $0 ?? .distantFuture }) <= SystemClock.boot() { refresh() }
    }

    /// Runs until the task is cancelled. A name that stops resolving keeps its last addresses.
    ///
    /// - Parameters:
    ///   - lookUp: may block.
    ///   - report: returns the delay until the next lookup.
    func run(
        targets: () -> [HostAndPort], lookUp: @escaping @Sendable (HostAndPort) -> [SocketAddress],
        report: (_ addresses: [SocketAddress], _ unresolved: [HostAndPort]) async -> Duration
    ) async {
        var known: [HostAndPort: [SocketAddress]] = [:]
        var timer: Task<Void, any Error>?
        defer { timer?.cancel() }
        refresh()
        for await _ in requests.stream {
            timer?.cancel()
            let names = targets()
            let hasHostnames = names.contains { IPAddress($0.host) == nil }
            nextEarlyLookup.withLock {
                $0 = hasHostnames ? SystemClock.boot() + Self.shortestInterval : nil
            }
            guard !names.isEmpty || !known.isEmpty else { continue }
            guard let found = await Self.resolve(names, with: lookUp) else { return }
            known = known.filter { names.contains($0.key) }
            for (name, addresses) in zip(names, found)
            where !addresses.isEmpty || known[name] == nil {
                known[name] = addresses
            }
            let delay = await report(
                names.flatMap { known[$0] ?? [] }, zip(names, found).filter(\.1.isEmpty).map(\.0))
            timer = Task { [self] in
                try await Task.sleep(for: delay)
                refresh()
            }
        }
    }

    /// Returns `nil` as soon as the task is cancelled, so that a slow lookup cannot delay shutdown.
    private static func resolve(
        _ names: [HostAndPort], with lookUp: @escaping @Sendable (HostAndPort) -> [SocketAddress]
    ) async -> [[SocketAddress]]? {
        let (results, result) = AsyncStream<[[SocketAddress]]>.makeStream()
        do throws(SystemCallError) {
            try WorkerThread(name: "evpn-lookup") { result.yield(names.map(lookUp)) }.detach()
        } catch {
            return names.map { _ in [] }
        }
        return await results.first { _ in true }
    }
}

/// The hostnames that a node keeps resolving.
final class Lookups: Sendable {
    let peers: PeriodicLookup = PeriodicLookup()
    let dht: PeriodicLookup = PeriodicLookup()
    let advertised: PeriodicLookup = PeriodicLookup()
    let nat64: PeriodicLookup = PeriodicLookup()
    /// Whether the machine has an IPv6 default route, and IPv4 may not work.
    let needsNAT64: Atomic<Bool> = Atomic(false)
}
