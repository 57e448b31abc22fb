import ClusterModel
import Glibc

/// The operator's hooks, which run before and after the datastore's first start on this machine.
///
///     /etc/edgevpn/hooks/bootstrap.before.server  before bootstrap or join; a failure delays it
///     /etc/edgevpn/hooks/bootstrap.after.server   after the start; a failure is only reported
///     ... .agent                                  the same for agents
///
/// Hooks get no arguments or secrets, time out after a minute, and may run again after a crash.
/// `BOOTSTRAP_ACTION` is `init` on the founder and `join` on every other machine.
package struct BootstrapHooks {
    /// Holds hooks that edgevpn-swift writes itself. They run after the operator's.
    package static let generatedDirectory = "/run/edgevpn-hooks"

    let directory: String
    /// A descriptor that kills a running hook when it becomes readable.
    let interrupt: Int32

    /// Milliseconds.
    private static let limit = 60_000

    func before(_ role: DatastoreRole, isFounder: Bool = false) throws(HostFailure) {
        try run("before", role, isFounder)
    }

    func after(_ role: DatastoreRole, isFounder: Bool) throws(HostFailure) {
        try run("after", role, isFounder)
    }

    private func run(_ stage: String, _ role: DatastoreRole, _ isFounder: Bool) throws(HostFailure)
    {
        let name = "bootstrap.\(stage).\(role == .server ? "server" : "agent")"
        for path in ["\(directory)/\(name)", "\(BootstrapHooks.generatedDirectory)/\(name)"]
        where access(path, X_OK) == 0 {
            try runCommand(
                [path], environment: ["BOOTSTRAP_ACTION=\(isFounder ? "init" : "join")"],
                limit: BootstrapHooks.limit, interrupt: interrupt
            ).require(path)
        }
    }
}
