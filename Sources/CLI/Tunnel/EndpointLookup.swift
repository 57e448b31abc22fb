import Configuration
import Cryptography
import Glibc
import LinuxIO
import NetAddress
import Synchronization

/// Resolves peers' hostnames on a separate thread, and retries until each has an address.
///
/// A machine that is booting may have no resolver yet, and DNS records change.
final class EndpointLookup: Sendable {
    /// Signaled when results are available.
    let bell: Doorbell
    private let state = Mutex(State())

    private struct State {
        var wanted: [StaticPublicKey: HostAndPort] = [:]
        var found: [(peer: StaticPublicKey, address: SocketAddress)] = []
        var isRunning = false
    }

    /// The maximum delay between attempts, in seconds.
    private static let longestPause: UInt32 = 10

    init() throws(SystemCallError) {
        bell = try Doorbell()
    }

    func resolve(_ endpoint: HostAndPort, of peer: StaticPublicKey) {
        let isRunning = state.withLock { state in
            defer { state.isRunning = true }
            state.wanted[peer] = endpoint
            return state.isRunning
        }
        guard !isRunning else { return }
        do throws(SystemCallError) {
            try WorkerThread(name: "evpn-lookup") { [self] in run() }.detach()
        } catch {
            state.withLock { $0.isRunning = false }
        }
    }

    func takeFound() -> [(peer: StaticPublicKey, address: SocketAddress)] {
        bell.answer()
        return state.withLock { state in
            defer { state.found = [] }
            return state.found
        }
    }

    private func run() {
        var pause: UInt32 = 1
        while true {
            let wanted = state.withLock { state in
                state.isRunning = !state.wanted.isEmpty
                return state.wanted
            }
            if wanted.isEmpty { return }
            for (peer, endpoint) in wanted {
                let addresses = HostResolver.addresses(of: endpoint.host, port: endpoint.port)
                guard let address = addresses.first else { continue }
                state.withLock { state in
                    state.wanted[peer] = nil
                    state.found.append((peer, address))
                }
                bell.ring()
            }
            sleep(pause)
            pause = min(pause + 1, Self.longestPause)
        }
    }
}
