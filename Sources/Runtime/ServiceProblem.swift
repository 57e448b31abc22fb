import LinuxIO
import Storage

/// Why a node cannot start. Nothing was changed on disk, and what was opened is closed again.
package enum ServiceProblem: Error, CustomStringConvertible {
    case notRoot
    case missingCapability
    /// Whether the kernel has the driver, and only its file is missing.
    case noTunDevice(hasDriver: Bool)
    case interfaceTaken(String)
    case portTaken(UInt16)
    /// What replaces the interface cannot start: why, and what to do.
    case noProxy(String, fix: String)
    case otherMesh(path: String)
    case noIssuer
    case system(SystemCallError)
    case netlink(NetlinkError)
    case storage(StorageError)
    /// The exit node cannot be used, with the reason.
    case noExit(String, fix: String)
    /// The datastore of a copied machine cannot be stopped or renamed, with the reason.
    case copiedDatastore(String)
    /// The node was running and cannot go on.
    case failed(String)

    /// One sentence: what is wrong.
    package var description: String {
        switch self {
        case .notRoot: "a network interface needs root"
        case .missingCapability:
            "cannot create an interface: the process lacks CAP_NET_ADMIN or access to /dev/net/tun"
        case .noTunDevice: "/dev/net/tun is missing"
        case .interfaceTaken(let name): "the interface \(name) exists already"
        case .portTaken(let port): "UDP port \(port) is taken"
        case .noProxy(let reason, _): reason
        case .otherMesh(let path): "\(path) belongs to a machine of another mesh"
        case .noIssuer: "the token grants no membership"
        case .system(let error): "\(error)"
        case .netlink(let error): "\(error)"
        case .storage(let error): "\(error)"
        case .noExit(let reason, _): "the exit node cannot be used: \(reason)"
        case .copiedDatastore(let reason):
            "this machine is a copy, and its datastore cannot be moved aside: \(reason)"
        case .failed(let reason): reason
        }
    }

    /// One sentence: what to do.
    package var fix: String {
        switch self {
        case .notRoot: "run as root, or use --interface none"
        case .missingCapability:
            "in a container, pass --cap-add NET_ADMIN --device /dev/net/tun, or use --interface none"
        case .noTunDevice(hasDriver: true):
            "make it with `mkdir -p /dev/net && mknod /dev/net/tun c 10 200`, or use --interface none"
        case .noTunDevice(hasDriver: false):
            "load its driver with `modprobe tun`, or use --interface none"
        case .interfaceTaken: "name another interface with --interface"
        case .portTaken(let port):
            "stop what uses it (`ss -lunp sport = :\(port)` shows that), or start with another port, "
                + "such as `edgevpn-swift up --listen \(port < .max ? port + 1 : port - 1)`"
        case .noProxy(_, let fix): fix
        case .otherMesh(let path):
            "to leave that mesh, say `mv \(path) \(path).old` and start again; or name another "
                + "directory with --state-dir"
        case .noIssuer: "make a token with `edgevpn-swift token new`"
        case .noExit(_, let fix): "\(fix), or remove --exit-node"
        case .copiedDatastore:
            "fix that error and start the node again; it then gets a new identity"
        case .system, .netlink, .failed: "look at the log for the cause"
        case .storage(let error): error.fix
        }
    }

    /// Going on would be possible and unsafe.
    package var isRefusal: Bool {
        if case .otherMesh = self { true } else { false }
    }

    /// A disk that is not mounted yet may come.
    package var isWorthWaiting: Bool {
        if case .storage(.notMountedYet) = self { true } else { false }
    }
}
