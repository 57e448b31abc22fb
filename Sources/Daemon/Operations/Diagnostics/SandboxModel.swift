import MeshBase
import MeshNode

/// Whether the process that handles network input has dropped its privileges.
package struct SandboxModel: Codable, Hashable, Sendable {
    package var isActive: Bool
    /// The user ID of that process.
    package var user: UInt32
    /// The process ID of the root helper; absent if the sandbox is not active.
    package var helperProcess: Int32?
    /// Why the sandbox is not active.
    package var reason: String?

    package init(user: UInt32, helperProcess: Int32) {
        isActive = true
        self.user = user
        self.helperProcess = helperProcess
    }

    package init(inactiveBecause reason: String) {
        isActive = false
        user = 0
        self.reason = reason
    }
}

extension Diagnosis {
    var sandboxFindings: [Diagnostic] {
        guard let sandbox = status.sandbox else { return [] }
        guard let reason = sandbox.reason else {
            let text = "network input is handled as user \(sandbox.user), with a system call filter"
            return [Diagnostic(.sandboxActive, text)]
        }
        return [Diagnostic(.sandboxOff, "network input is handled as root: \(reason)")]
    }
}
