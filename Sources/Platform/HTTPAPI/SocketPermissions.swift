import Glibc
import NIOCore

/// Who can open the API's unix socket.
package struct SocketPermissions: Hashable, Sendable {
    /// The group ID; `nil` keeps the process's group.
    package var group: UInt32?
    package var mode: UInt32

    package init(group: UInt32? = nil, mode: UInt32 = 0o600) {
        self.group = group
        self.mode = mode
    }

    /// Whether users other than the owner can connect.
    package var admitsOthers: Bool { mode & 0o066 != 0 }

    /// Returns a socket that is bound to `path` and has these permissions. No client can connect
    /// before they are set, because the socket does not listen yet.
    func bindSocket(at path: String) throws -> CInt {
        let address = try NIOCore.SocketAddress(unixDomainSocketPath: path)
        let descriptor = socket(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { throw IOError(errnoCode: errno, reason: "socket") }
        // bind(2) creates the file with the socket's own mode.
        fchmod(descriptor, 0o600)
        guard address.withSockAddr({ bind(descriptor, $0, socklen_t(clamping: $1)) }) == 0 else {
            let code = errno
            close(descriptor)
            throw IOError(errnoCode: code, reason: "bind")
        }
        // An ID of -1 leaves the owner unchanged.
        guard group.map({ lchown(path, .max, $0) == 0 }) ?? true,
            chmod(path, mode) == 0
        else {
            let reason = String(cString: strerror(errno))
            close(descriptor)
            unlink(path)
            throw APIListenError(
                message: "cannot set the group and mode of \(path): \(reason)",
                fix: "set --api-socket-group to a group that the node's user belongs to")
        }
        return descriptor
    }
}
