import Configuration
import DNS
import LinuxIO
import Logging
import NetAddress
import ProcessSupport
import Proxy
import Synchronization
import Transport

/// Connects local applications to peers, and peers to local ports, on a node without a mesh
/// interface:
///
///     clients --- SOCKS5, HTTP, ports --- proxy --- TCP/IP stack --- device --- packet threads
///
/// The proxy and the stack share one thread, and the device is a socket pair. The node passes DNS
/// records and addresses through a mailbox, so neither side blocks.
package final class MeshProxy: Sendable {
    package let options: ProxyOptions
    package let device: InProcessDevice
    /// Connections for code in this process, which need no local port.
    package let streams: MemberStreams
    private let mailbox: Mailbox<ProxyLoop.Commands>
    private let service: ProxyLoop
    private let boundAddress: Mutex<SocketAddress?> = Mutex(nil)

    /// The proxy stays idle until ``start()``, and has no local port until ``listen(on:for:)``.
    package init(_ options: ProxyOptions, mtu: Int, _ logger: Logger) throws(NodeServiceError) {
        self.options = options
        let login = options.login.map { ProxyLogin($0.text) }
        if case .some(.none) = login {
            throw .noProxy(
                "\(options.loginFile ?? "the file") does not contain a valid proxy login",
                fix: "write USER:PASSWORD to the file, each 1 to 255 bytes long")
        }
        device = try wrapSystem { () throws(SystemCallError) in
            try InProcessDevice(name: "none")
        }
        mailbox = try wrapSystem { () throws(SystemCallError) in
            try Mailbox(empty: ProxyLoop.Commands())
        }
        streams = MemberStreams { [mailbox] in mailbox.post { _ in } }
        for forward in options.forwards where !forward.listen.ip.isLoopback {
            logger.warning(
                "any client of \(forward.listen) can reach \(forward.target) without a password"
            )
        }
        let stack = try MeshProxy.stack(device, mtu: mtu)
        do throws(SystemCallError) {
            service = try ProxyLoop(
                stack, device: device.otherEnd, mailbox: mailbox, streams: streams,
                login: login.flatMap { $0 }, options, logger)
        } catch {
            throw .system(error)
        }
    }

    // The thread may never have started.
    deinit { streams.stop() }

    private static func stack(
        _ device: InProcessDevice, mtu: Int
    ) throws(NodeServiceError) -> UserspaceTCPStack {
        do throws(UserspaceTCPStack.Problem) {
            return try UserspaceTCPStack(
                device: device.otherEnd.number, headerCount: TunDevice.headerCount, mtu: mtu,
                seed: .random(in: 0...UInt32.max))
        } catch {
            throw NodeServiceError(error)
        }
    }

    // MARK: - For the node

    package func start() throws(SystemCallError) {
        try service.loop.start(service, name: "evpn-proxy").detach()
    }

    /// - Parameter forward: `nil` for the SOCKS5 and HTTP proxy.
    package func listen(on address: SocketAddress, for forward: PortForward?)
        throws(SystemCallError)
    {
        let listener = try StreamListener(boundTo: address)
        if forward == nil { boundAddress.withLock { $0 = listener.localAddress } }
        mailbox.post { $0.listeners.append((listener, forward)) }
    }

    package func stop() { mailbox.stop() }

    package func setAddresses(ipv4: IPAddress?, ipv6: IPAddress) {
        mailbox.post { $0.addresses = (ipv4, ipv6) }
    }

    package func publish(_ names: NameTable) { mailbox.post { $0.names = names } }

    // MARK: - Status

    /// The address of the SOCKS5 and HTTP proxy.
    package var address: SocketAddress? { boundAddress.withLock { $0 } ?? options.address }

    /// The number of established and pending connections.
    package var connectionCount: Int { service.connectionCount.load(ordering: .relaxed) }

    /// Returns sentences that describe what works without an interface, and what does not.
    package static func introduction(_ config: DaemonOptions) -> [String] {
        guard config.interfaceName == nil else { return [] }
        let proxy = config.proxy
        var lines: [String] = []
        if proxy.isPrivate {
            lines.append("this user can reach members through the proxy that `status` shows")
        } else if let address = proxy.address {
            lines.append(
                "applications can reach members through the proxy at \(address): SOCKS5, "
                    + "HTTP CONNECT, plain HTTP")
        }
        lines += proxy.forwards.map { "\($0.listen) forwards to \($0.target) in the mesh" }
        if !proxy.servedPorts.isEmpty {
            let ports = proxy.servedPorts.map(String.init).joined(separator: ", ")
            lines.append("members can reach TCP port \(ports) on this machine's loopback address")
        }
        if proxy.address == nil, proxy.forwards.isEmpty {
            lines.append(
                "without an interface, local applications cannot reach members: enable the "
                    + "proxy with --proxy 127.0.0.1:1080")
        }
        return lines
    }
}

extension NodeServiceError {
    fileprivate init(_ problem: UserspaceTCPStack.Problem) {
        self =
            switch problem {
            case .otherVersion:
                .noProxy(
                    "the installed lwIP version differs from the one this binary was built with",
                    fix: "build edgevpn-swift on this system, or use the static binary"
                )
            case .notBuilt:
                .noProxy(
                    "this binary was built without lwIP, which the proxy requires",
                    fix: "rebuild it with Debian's liblwip-dev installed")
            case .inUse:
                .noProxy(
                    "this process already runs a node without an interface",
                    fix: "stop that node first, or start a separate process for each mesh")
            }
    }
}
