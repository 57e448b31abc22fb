import ClusterHost
import ClusterModel
import Cryptography
import Logging
import Operations
import ProcessSupport
import Runtime

/// The root helper, as a node that has dropped its privileges uses it. Its ``run()`` throws when the
/// helper exits.
package protocol NodeSandbox: NodePrivileges, ConfigReader, Service {
    /// Makes the helper exit, and waits for it.
    func stopHelper()
    /// Returns a socket that is bound to `path`.
    ///
    /// - Throws: ``APIListenError``.
    func bindAPISocket(at path: String) throws -> Int32
    func removeAPISocket(at path: String)
    func apiToken(isReadOnly: Bool) throws(CommandFailure) -> String
    /// Has the helper run ``IdentityRenewal/setAside(at:runner:)``.
    func setAsideCopy() throws(NodeServiceError) -> String
    /// Has the helper run ``InstalledToken/restrict(ofMesh:at:logger:)``.
    func restrictInstalledToken(ofMesh meshID: [UInt8])
    /// Has the helper run ``DatastoreLaunch/obstacle(_:_:)``.
    func datastoreObstacle() -> DatastorePreflightError?
    /// Has the helper run ``DatastoreLaunch/start(in:key:logger:report:)``.
    func startDatastore(
        key: StaticPrivateKey, report: @escaping @Sendable (HostReport) -> Void
    ) -> DatastoreAccess
}

/// Drops this process's privileges, if it has any and can.
///
/// - Returns: the sandbox if it did, and what `status` shows.
package typealias SandboxEntry =
    @Sendable (StartSettings, Logger) throws -> (sandbox: (any NodeSandbox)?, model: SandboxModel?)
