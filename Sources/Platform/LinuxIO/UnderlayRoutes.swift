import CLinux
import NetAddress
import Synchronization

/// Applies an ``Underlay`` with the kernel's routes, which it caches. Thread-safe.
package final class UnderlayRoutes: Sendable {
    private struct Cache {
        var firewallMark: UInt32 = 0
        var sources: [SocketAddress: IPAddress?] = [:]

        /// Several addresses of each peer in a large mesh. Strangers can add entries too.
        private static let limit: Int = 2_048

        mutating func source(for destination: SocketAddress) -> IPAddress? {
            let host = SocketAddress(ip: destination.ip, port: 1, scope: destination.scope)
            if let known = sources[host] { return known }
            if sources.count >= Self.limit { sources.removeAll() }
            var target = clinux_address(host)
            var found = clinux_address()
            let hasRoute = clinux_route_source(&target, firewallMark, &found) == 0
            let source = hasRoute ? found.socketAddress.ip : nil
            sources.updateValue(source, forKey: host)
            return source
        }
    }

    private let state: Mutex<(underlay: Underlay, cache: Cache)> = Mutex((Underlay(), Cache()))

    package init() {}

    /// Discards the cached routes. Call it after every change of the routes or of the sockets' mark.
    package func reset(to underlay: Underlay, firewallMark: UInt32) {
        state.withLock { $0 = (underlay, Cache(firewallMark: firewallMark)) }
    }

    /// Returns where to send the datagrams of a path.
    package func destination(of path: SocketAddress) -> SocketAddress {
        state.withLock { state in
            let underlay = state.underlay
            return underlay.destination(of: path) { state.cache.source(for: $0) }
        }
    }

    /// Returns the address that the kernel sends from, or `nil` if there is no route.
    package func source(towards destination: IPAddress) -> IPAddress? {
        state.withLock { $0.cache.source(for: SocketAddress(ip: destination, port: 1)) }
    }

    /// Returns both ends of a path, in the form in which its datagrams arrive.
    package func ends(of path: SocketAddress) -> clinux_address {
        let destination = destination(of: path)
        var ends = clinux_address(destination)
        guard ends.is_pinned == 0, !destination.ip.isLoopback,
            let source = state.withLock({ $0.cache.source(for: destination) })
        else { return ends }
        ends.setLocal(source)
        return ends
    }

    /// Returns the path on which a datagram arrived.
    package func path(of arrival: clinux_address) -> SocketAddress {
        path(from: arrival.socketAddress, to: arrival.localEnd)
    }

    /// Returns the path that leads to `remote`, which may be the NAT64 address of an IPv4 host.
    package func path(from remote: SocketAddress, to arrival: LocalEnd? = nil) -> SocketAddress {
        state.withLock { state in
            let underlay = state.underlay
            return underlay.path(from: remote, to: arrival) { state.cache.source(for: $0) }
        }
    }
}
