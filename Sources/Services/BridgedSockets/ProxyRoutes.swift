import Glibc
import LinuxIO
import MeshBase
import NetAddress
import Proxy
import Synchronization

/// Decides which streams use the HTTP proxy: those to the configured peers that `NO_PROXY` omits.
package final class ProxyRoutes: Sendable {
    private struct State {
        var proxyAddresses: [SocketAddress] = []
        /// Each peer's host as the operator wrote it, because proxies filter by name.
        var hosts: [IPAddress: String] = [:]
        /// After a failure, the next attempt is direct: the proxy may be meant only for downloads.
        var triesDirectly: Set<SocketAddress> = []
        var failure: (text: String, expires: BootInstant)?
    }

    private let proxy: ForwardProxy?
    private let isInvalid: Bool
    private let state: Mutex<State> = Mutex(State())

    /// Twice the longest delay between two attempts.
    private static let failureLifetime: Duration = .seconds(150)

    /// - Parameter defaults: the values of variables that the environment lacks.
    init(defaults: [String: String]) {
        func variable(_ name: String) -> String? {
            let names: [String] = [name, name.lowercased()]
            let values = names.compactMap { getenv($0).map { String(cString: $0) } }
            return (values + names.compactMap { defaults[$0] }).first { !$0.isEmpty }
        }
        let url = variable("HTTPS_PROXY")
        proxy = url.flatMap { ForwardProxy(url: $0, exemptions: variable("NO_PROXY") ?? "") }
        isInvalid = url != nil && proxy == nil
    }

    /// The proxy's addresses. A hostname is resolved only if a configured peer needs the proxy.
    package var servers: [SocketAddress] {
        guard let proxy else { return [] }
        return IPAddress(proxy.host).map { [SocketAddress(ip: $0, port: proxy.port)] }
            ?? state.withLock { $0.proxyAddresses }
    }

    /// Why the proxy is not working; `nil` if it works or is not needed.
    package var failure: String? {
        guard !isInvalid else {
            return "HTTPS_PROXY is not of the form http://[USER:PASSWORD@]HOST[:PORT]"
        }
        return state.withLock {
            $0.failure.flatMap { SystemClock.boot() < $0.expires ? $0.text : nil }
        }
    }

    /// Returns the addresses of a configured peer. A name that only the proxy can resolve gets a
    /// placeholder.
    ///
    /// - Parameter lookUp: resolves a host, and may block.
    package func resolve(
        _ host: String, port: UInt16, with lookUp: (String, UInt16) -> [SocketAddress]
    ) -> [SocketAddress] {
        var found = lookUp(host, port)
        guard let proxy, proxy.applies(to: host) else { return found }
        if found.isEmpty {
            found = [SocketAddress(ip: IPAddress(placeholderFor: host), port: port)]
        }
        let servers = lookUp(proxy.host, proxy.port)
        state.withLock { state in
            if !servers.isEmpty { state.proxyAddresses = servers }
            state.hosts = state.hosts.filter { $0.value != host }
            for address in found { state.hosts[address.ip] = host }
        }
        if servers.isEmpty, let first = found.first { noteFailure("does not resolve", to: first) }
        return found
    }

    /// Returns `nil` to connect directly.
    func route(to remote: SocketAddress) -> (proxy: SocketAddress, request: [UInt8])? {
        state.withLock { state in
            guard state.triesDirectly.remove(remote) == nil, let proxy,
                let host = state.hosts[remote.ip],
                let server = state.proxyAddresses.first
            else { return nil }
            return (server, proxy.request(to: host, port: remote.port))
        }
    }

    /// - Returns: the message, unless the proxy was already known to fail.
    @discardableResult
    func noteFailure(_ cause: String, to remote: SocketAddress) -> String? {
        let isNew = failure == nil
        return state.withLock { state in
            guard let proxy, let host = state.hosts[remote.ip] else { return nil }
            if !remote.ip.isPlaceholder {
                state.triesDirectly.insert(remote)
            }
            state.proxyAddresses.shuffle()
            let text =
                "cannot connect to port \(remote.port) of \(host): the HTTP proxy \(proxy) \(cause)"
            state.failure = (text, SystemClock.boot() + Self.failureLifetime)
            return isNew ? text : nil
        }
    }

    func noteSuccess() { state.withLock { $0.failure = nil } }
}
