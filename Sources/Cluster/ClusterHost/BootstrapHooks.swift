import ClusterPlan
import Glibc

/// Programs of the operator around the first start of a machine's part of the datastore.
///
///     /etc/edgevpn/hooks/bootstrap.before.server     before it founds or joins; a failure delays it
///     /etc/edgevpn/hooks/bootstrap.after.server      after it runs; a failure is only told
///     ... .agent                                     the same for agents
///
/// They get no argument and no secret, and a minute each. They may run again after a crash.
/// `BOOTSTRAP_ACTION` is `init` on the founder and `join` on every other machine.
package struct BootstrapHooks {
    /// Holds hooks that edgevpn-swift writes itself. They run after the operator's.
    package static let generatedDirectory = "/run/edgevpn-hooks"

    let directory: String
    /// Ends a running hook when readable.
    let interrupt: Int32

    /// Milliseconds.
    private static let limit = 60_000

    func before(_ role: DatastoreRole, isFounder: Bool = false) throws(HostFailure) {
        try run("before", role, isFounder)
    }

    /// - Returns: what went wrong, if anything did.
    func after(_ role: DatastoreRole, isFounder: Bool) -> String? {
        do throws(HostFailure) {
            try run("after", role, isFounder)
            return nil
        } catch {
            return error.description
        }
    }

    private func run(_ stage: String, _ role: DatastoreRole, _ isFounder: Bool) throws(HostFailure)
    {
        let name = "bootstrap.\(stage).\(role == .server ? "server" : "agent")"
        for path in ["\(directory)/\(name)", "\(BootstrapHooks.generatedDirectory)/\(name)"]
        where access(path, X_OK) == 0 {
            let result = runCommand(
                [path], environment: ["BOOTSTRAP_ACTION=\(isFounder ? "init" : "join")"],
                limit: BootstrapHooks.limit, interrupt: interrupt)
            guard result.succeeded else { throw HostFailure("\(path): \(result.problem)") }
        }
    }
}
