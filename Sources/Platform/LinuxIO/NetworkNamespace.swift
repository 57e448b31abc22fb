import CNetlink
import Glibc

/// An open descriptor for a network namespace (network_namespaces(7)).
package struct NetworkNamespace: ~Copyable {
    private let descriptor: Int32

    /// The namespace of the calling thread.
    package static func current() throws(NetlinkError) -> NetworkNamespace {
        try NetworkNamespace(path: "/proc/thread-self/ns/net")
    }

    /// Opens a namespace created by `ip netns add`.
    package init(named name: String) throws(NetlinkError) {
        try self.init(path: "/run/netns/\(name)")
    }

    private init(path: String) throws(NetlinkError) {
        descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw NetworkNamespace.failure("open \(path)") }
    }

    deinit {
        close(descriptor)
    }

    /// Moves only the calling thread into the namespace. Existing sockets stay in their namespaces.
    package func enter() throws(NetlinkError) {
        guard setns(descriptor, Int32(CLONE_NEWNET_FLAG)) == 0 else {
            throw NetworkNamespace.failure("enter a network namespace")
        }
    }

    /// Moves the calling thread into a new anonymous namespace, which is destroyed with its last
    /// thread or descriptor.
    package static func enterNew() throws(NetlinkError) {
        guard unshare(Int32(CLONE_NEWNET_FLAG)) == 0 else {
            throw failure("create a network namespace")
        }
    }

    private static func failure(_ operation: String) -> NetlinkError {
        let code = errno
        return NetlinkError(
            operation: operation, code: code, reason: String(cString: strerror(code)))
    }
}
