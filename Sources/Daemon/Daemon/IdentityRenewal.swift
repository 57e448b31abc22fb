import ClusterHost
import Logging
import ProcessSupport
import Runtime
import Storage
import Synchronization

/// Gives a new identity to a machine whose state is a copy of a running machine's.
///
/// 1. The node concedes and marks its state directory; ``Watch`` shuts the services down.
/// 2. The node's owner starts it again, as ``NodeLauncher`` does.
/// 3. ``complete(stateDirectory:hostname:_:_:logger:)`` moves datastore and identity aside.
package enum IdentityRenewal {
    /// Ends the service group when the node has given up its identity.
    final class Watch: Service {
        private let runtime: NodeRuntime
        private let conceded = Atomic(false)

        init(_ runtime: NodeRuntime) {
            self.runtime = runtime
        }

        var wantsRestart: Bool { conceded.load(ordering: .acquiring) }

        func run() async throws {
            let hasConceded = try await runtime.waitForConcession()
            conceded.store(hasConceded, ordering: .releasing)
        }
    }

    /// Moves datastore and identity aside if the state directory is marked as a copy.
    ///
    /// - Returns: the hostname to use. A copy must not use the original's, because it may also have
    ///   the original's hardware identifiers, and would then replace it.
    static func complete(
        stateDirectory: String?, hostname: String, _ launch: DatastoreLaunch,
        _ sandbox: (any NodeSandbox)?, logger: Logger
    ) async throws(NodeServiceError) -> String {
        let privileges: any NodePrivileges = sandbox ?? OwnPrivileges()
        guard let location = try? privileges.stateLocation(chosen: stateDirectory),
            CopiedState.wasMarked(at: location, fileSystem: privileges.fileSystem)
        else { return hostname }
        let open = { () throws(StorageError) in
            try StateDirectory(location, fileSystem: privileges.fileSystem)
        }
        if try wrapStorage({ () throws(StorageError) in try CopiedState.isPending(in: open()) }) {
            let backup =
                if let sandbox { try sandbox.setAsideCopy() } else {
                    try await setAside(at: location, runner: launch.runner)
                }
            logger.notice(
                """
                moved the copied identity to \(backup) and renamed any datastore data to \
                *.fenced-g*; this machine joins with a new identity
                """)
        }
        let directory = try wrapStorage(open)
        guard CopiedState.takenHostnames(in: directory).contains(hostname) else { return hostname }
        let node = try wrapStorage { () throws(StorageError) in
            try MachineIdentity.node(in: directory, hardware: privileges.hardwareFingerprint())
        }
        let unique = CopiedState.substitute(for: hostname, node: node)
        logger.notice(
            """
            the hostname \(hostname) belongs to the machine that this one was copied from; using \
            \(unique) until you set another one with --hostname
            """)
        return unique
    }

    /// Moves the datastore and the identity of a marked directory aside. Requires root.
    ///
    /// - Returns: the path of the backup.
    package static func setAside(
        at location: StateLocation, runner: DatastoreRunner
    ) async throws(NodeServiceError) -> String {
        let directory = try wrapStorage { () throws(StorageError) in try StateDirectory(location) }
        do throws(HostFailure) {
            try await runner.setAside(in: directory)
        } catch {
            throw .copiedDatastore("\(error)")
        }
        return try wrapStorage { () throws(StorageError) in
            try CopiedState.moveAside(in: directory)
        }
    }
}
