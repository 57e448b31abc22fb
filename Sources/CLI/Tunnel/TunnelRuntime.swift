import Configuration
import Cryptography
import DataPlane
import Glibc
import HostNetwork
import LinuxIO
import MeshBase
import NetAddress
import ProcessSupport
import WireGuard

/// Runs a plain WireGuard tunnel from a configuration file until a signal arrives.
///
///     packet threads --doorbell--> events --> TunnelDevice --actions--> socket, forwarding table
///     timer, signals ------------^
///
/// The control loop runs on the caller's thread, and packets on their own threads. Without a state
/// directory, handshake timestamps rely on the wall clock, as in every WireGuard implementation:
/// after a restart with the clock set back, peers wait until it has caught up.
package enum TunnelRuntime {
    /// The default interface name.
    package static let defaultInterfaceName = "edgevpn-wg0"

    /// Creates the interface, runs the tunnel until SIGTERM or SIGINT, and cleans up. The
    /// interface, addresses and routes disappear with the process, even if it is killed.
    ///
    /// - Parameter interfaceName: at most 15 bytes; must not exist yet.
    /// - Parameter shards: the number of packet threads; 0 selects it automatically.
    /// - Parameter report: receives status messages on the calling thread.
    package static func run(
        configuration: TunnelConfiguration, interfaceName: String = defaultInterfaceName,
        shards: Int = 0, report: (TunnelReport) -> Void = { _ in }
    ) throws(TunnelError) {
        let signals = try TunnelError.wrapping { () throws(SystemCallError) in
            try StopSignals()
        }
        let hooks = configuration.hooks
        try TunnelHookRunner.run(hooks.preUp, interface: interfaceName)
        try hold(configuration, interfaceName, shards, until: signals, report)
        try TunnelHookRunner.run(hooks.postDown, interface: interfaceName)
        report(.stopped)
    }

    private static func hold(
        _ configuration: TunnelConfiguration, _ interfaceName: String, _ shards: Int,
        until signals: borrowing StopSignals, _ report: (TunnelReport) -> Void
    ) throws(TunnelError) {
        var control = try TunnelControl(
            configuration, interfaceName: interfaceName, shards: ShardCount.resolve(shards),
            report)
        defer { control.close() }
        let host = try configureHost(
            configuration, control.routes, interface: interfaceName, report)
        defer { host.stop() }
        try control.run(configuration.hooks.postUp, report: report)
        guard control.configuration.hasPrivateKey else { throw .noPrivateKey }
        report(
            .listening(
                interface: interfaceName, port: control.plane.port,
                publicKey: control.configuration.privateKey.publicKey))
        try control.run(until: signals.descriptor, report: report)
        try control.run(configuration.hooks.preDown, report: report)
    }
}

/// A status message from a running tunnel.
package enum TunnelReport: Hashable, Sendable, CustomStringConvertible {
    case listening(interface: String, port: UInt16, publicKey: StaticPublicKey)
    /// An initial or rekeying handshake completed.
    case handshakeCompleted(StaticPublicKey, SocketAddress?)
    /// The peer has not responded for 90 seconds.
    case unreachable(StaticPublicKey)
    /// The peer's hostname does not resolve yet; the lookup is retried.
    case unresolved(String)
    /// The route to the peer's endpoint goes into the tunnel itself.
    case endpointRoutedIntoTunnel(StaticPublicKey, SocketAddress)
    /// The machine has no service that can register DNS servers.
    case dnsNotRegistered([IPAddress])
    /// `wg show` cannot query this tunnel.
    case controlSocketUnavailable(SystemCallError)
    /// The tunnel runs, but a change to the host failed.
    case hostWarning(Diagnostic)
    case stopped

    package var isProblem: Bool {
        switch self {
        case .listening, .handshakeCompleted, .stopped: false
        case .unreachable, .unresolved, .endpointRoutedIntoTunnel, .dnsNotRegistered,
            .controlSocketUnavailable, .hostWarning:
            true
        }
    }

    package var description: String {
        switch self {
        case .listening(let interface, let port, let key):
            "\(interface) is up, UDP port \(port), public key \(key)"
        case .handshakeCompleted(let peer, let endpoint?): "handshake with \(peer) at \(endpoint)"
        case .handshakeCompleted(let peer, nil): "handshake with \(peer)"
        case .unreachable(let peer): "\(peer) does not respond"
        case .unresolved(let host): "cannot resolve \(host) yet; retrying"
        case .endpointRoutedIntoTunnel(let peer, let endpoint):
            "AllowedIPs routes \(endpoint), the endpoint of \(peer), into the tunnel: "
                + "restart the tunnel"
        case .dnsNotRegistered(let servers):
            "cannot set the DNS servers \(servers.map { "\($0)" }.joined(separator: ", ")): "
                + "neither resolvconf nor systemd-resolved is available"
        case .controlSocketUnavailable(let error): "`wg show` will not list this tunnel: \(error)"
        case .hostWarning(let finding): finding.message
        case .stopped: "stopped"
        }
    }
}

/// Why a tunnel cannot start or continue. Everything that was created has been removed.
package enum TunnelError: Error, Hashable, Sendable, CustomStringConvertible {
    case notRoot
    case missingCapability
    case noTunDevice
    case badInterfaceName(String)
    case interfaceTaken(String)
    case portTaken(UInt16)
    case noProgram(String)
    /// A system command or a hook exited with this status.
    case commandFailed(String, Int32)
    case badPeerKey(StaticPublicKey)
    /// The file relies on PostUp to set the key, and PostUp did not.
    case noPrivateKey
    case system(SystemCallError)
    case netlink(NetlinkError)
    case host(Diagnostic)
    /// The host's resolver rejected the tunnel's DNS servers, with its message.
    case resolver(String)

    /// What went wrong, in one sentence.
    package var description: String {
        switch self {
        case .notRoot: "creating a network interface requires root"
        case .missingCapability: NodeServiceError.missingCapability.description
        case .host(let finding): finding.text
        case .resolver(let message): "cannot register the tunnel's DNS servers: \(message)"
        case .noTunDevice: "/dev/net/tun is missing"
        case .badInterfaceName(let name): "\"\(name)\" is not a valid interface name"
        case .interfaceTaken(let name): "the interface \(name) already exists"
        case .portTaken(let port): "UDP port \(port) is already in use"
        case .noProgram(let name): "\(name) is not installed"
        case .commandFailed(let command, let code): "`\(command)` exited with status \(code)"
        case .badPeerKey(let peer): "\(peer) is not a valid peer public key"
        case .noPrivateKey: "PostUp has not set the private key"
        case .system(let error): "\(error)"
        case .netlink(let error): "\(error)"
        }
    }

    /// How to fix it, in one sentence.
    package var fix: String {
        switch self {
        case .notRoot: "run as root"
        case .missingCapability: "in a container, pass --cap-add NET_ADMIN --device /dev/net/tun"
        case .host(let finding): finding.remedy.text
        case .resolver: "fix the resolver, or remove DNS from the file"
        case .noTunDevice: "load the tun module (modprobe tun)"
        case .badInterfaceName: "use 1 to 15 letters, digits, - and _"
        case .interfaceTaken: "choose another name with --interface"
        case .portTaken: "stop the process that uses it, or change ListenPort"
        case .noProgram: "install it"
        case .commandFailed: "run the command manually to see why, or edit the file"
        case .badPeerKey: "set PublicKey to the public key of the other machine"
        case .noPrivateKey: "add PostUp = wg set %i private-key FILE, or PrivateKey = KEY"
        case .system, .netlink: "see the reason above"
        }
    }

    static func wrapping<Result: ~Copyable>(_ body: () throws(SystemCallError) -> Result)
        throws(TunnelError) -> Result
    {
        do {
            return try body()
        } catch {
            throw .system(error)
        }
    }
}
