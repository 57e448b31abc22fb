import LinuxIO
import MeshBase
import Storage

/// Why a node cannot start or change its options. The disk is unchanged, and everything that was opened is closed.
package enum NodeServiceError: Error, CustomStringConvertible {
    case notRoot
    case missingCapability
    /// `hasDriver` is true if the driver is loaded and only the device file is missing.
    case noTunDevice(hasDriver: Bool)
    /// The device file is missing, and this container may not create one.
    case tunDeviceWithheld
    case interfaceTaken(String)
    case portTaken(UInt16)
    /// The proxy cannot start, with the reason and a fix.
    case noProxy(String, fix: String)
    case otherMesh(path: String)
    case noIssuer
    /// The state directory of an ephemeral node has a voter's certificate or cluster data.
    case notEphemeral(path: String)
    case system(SystemCallError)
    case netlink(NetlinkError)
    case storage(StorageError)
    /// The exit node cannot be used, with the reason.
    case noExit(String, fix: String)
    /// The datastore of a copied machine cannot be stopped or renamed, with the reason.
    case copiedDatastore(String)
    /// A running node cannot make this change, with the reason and a fix.
    case needsRestart(String, fix: String)
    /// The running node hit a fatal error.
    case failed(String)

    /// What went wrong, in one sentence.
    package var description: String {
        switch self {
        case .notRoot: "creating a network interface requires root"
        case .missingCapability:
            "cannot create an interface: the process lacks CAP_NET_ADMIN or access to /dev/net/tun"
        case .noTunDevice, .tunDeviceWithheld: "/dev/net/tun is missing"
        case .interfaceTaken(let name): "the interface \(name) already exists"
        case .portTaken(let port): "UDP port \(port) is already in use"
        case .noProxy(let reason, _), .needsRestart(let reason, _): reason
        case .otherMesh(let path): "\(path) holds the state of a different mesh"
        case .noIssuer: "the token cannot admit new members"
        case .notEphemeral(let path):
            "an ephemeral node cannot use \(path): it holds the state of a cluster voter or member"
        case .system(let error): "\(error)"
        case .netlink(let error): "\(error)"
        case .storage(let error): "\(error)"
        case .noExit(let reason, _): "the exit node cannot be used: \(reason)"
        case .copiedDatastore(let reason):
            "this machine is a copy, and its datastore cannot be moved aside: \(reason)"
        case .failed(let reason): reason
        }
    }

    private static func listenAdvice(_ port: UInt16) -> String {
        let service = ServiceCommands.current
        return service == .manual
            ? "such as `edgevpn-swift up --listen \(port)`"
            : "such as `edgevpn-swift set --listen \(port)`, and \(service.restartAdvice)"
    }

    /// Also loads the driver at each later boot.
    private static let loadDriverCommand: String =
        "modprobe tun && mkdir -p /etc/modules-load.d && echo tun >> /etc/modules-load.d/tun.conf"

    /// How to fix it, in one sentence.
    package var fix: String {
        switch self {
        case .notRoot: "run as root, or use --interface none"
        case .missingCapability:
            "in a container, pass --cap-add NET_ADMIN --device /dev/net/tun, or use --interface none"
        case .noTunDevice(hasDriver: true):
            "create it with `mkdir -p /dev/net && mknod /dev/net/tun c 10 200`, "
                + "or use --interface none"
        case .noTunDevice(hasDriver: false):
            "load its driver with `\(Self.loadDriverCommand)`, or use --interface none"
        case .tunDeviceWithheld:
            "on the host, pass /dev/net/tun to this container (--device /dev/net/tun, or a mount "
                + "entry for LXC) and restart it, or use --interface none"
        case .interfaceTaken: "choose another name with --interface"
        case .portTaken(let port):
            "stop the process that uses it (see `ss -lunp sport = :\(port)`), or use another port, "
                + Self.listenAdvice(port < .max ? port + 1 : port - 1)
        case .noProxy(_, let fix), .needsRestart(_, let fix): fix
        case .otherMesh(let path):
            "to leave that mesh, run `\(Self.leaveCommand(stateDirectory: path))` and start again; "
                + "or choose another directory with --state-dir"
        case .noIssuer: "create a token with `edgevpn-swift token new`"
        case .notEphemeral: "remove --ephemeral, or choose another directory with --state-dir"
        case .noExit(_, let fix): "\(fix), or remove --exit-node"
        case .copiedDatastore:
            "fix that error and start the node again; it then gets a new identity"
        case .system, .netlink, .failed: "check the log for the cause"
        case .storage(let error): error.fix
        }
    }

    /// The command that frees a state directory for another mesh.
    package static func leaveCommand(stateDirectory: String) -> String {
        "edgevpn-swift leave-mesh --state-dir \(stateDirectory.shellWord)"
    }

    /// A command line that carries out ``fix``, if it needs no decision.
    package var command: String? {
        switch self {
        case .noTunDevice(hasDriver: true): "mkdir -p /dev/net && mknod /dev/net/tun c 10 200"
        case .noTunDevice(hasDriver: false): Self.loadDriverCommand
        case .otherMesh(let path): Self.leaveCommand(stateDirectory: path)
        case .storage(.tooPermissive(let path, _, let wanted)):
            "chmod \(String(wanted, radix: 8)) \(path.shellWord)"
        case .storage(.foreignOwner(let path, _, let owner)): "chown \(owner) \(path.shellWord)"
        default: nil
        }
    }

    /// Whether the node could continue, but doing so would be unsafe.
    package var isRefusal: Bool {
        if case .otherMesh = self { true } else { false }
    }

    /// Whether a retry may succeed, because a disk is not mounted yet.
    package var isRetryable: Bool {
        if case .storage(.notMountedYet) = self { true } else { false }
    }
}

extension CommandFailure {
    package init(_ problem: NodeServiceError) {
        self =
            problem.isRefusal
            ? .refused("\(problem)", fix: problem.fix) : .operating("\(problem)", fix: problem.fix)
    }
}

/// Wraps a system call error in a ``NodeServiceError``.
package func wrapSystem<Result>(_ body: () throws(SystemCallError) -> Result)
    throws(NodeServiceError)
    -> Result
{
    do {
        return try body()
    } catch {
        throw .system(error)
    }
}
