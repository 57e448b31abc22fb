import CNetlink
import Glibc

/// An open descriptor for a network namespace (network_namespaces(7)).
package struct NetworkNamespace: ~Copyable {
    private let descriptor: Int32

    /// Opens a namespace created by `ip netns add`.
    package init(named name: String) throws(SystemCallError) {
        let path = "/run/netns/\(name)"
        descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw SystemCallError("open \(path)") }
    }

    deinit {
        close(descriptor)
    }

    /// Moves only the calling thread into the namespace. Existing sockets stay in their namespaces.
    package func enter() throws(SystemCallError) {
        guard setns(descriptor, Int32(CLONE_NEWNET_FLAG)) == 0 else {
            throw SystemCallError("enter a network namespace")
        }
    }

    /// Moves the calling thread into a new anonymous namespace, which is destroyed with its last
    /// thread or descriptor.
    package static func enterNew() throws(SystemCallError) {
        guard unshare(Int32(CLONE_NEWNET_FLAG)) == 0 else {
            throw SystemCallError("create a network namespace")
        }
    }
}
