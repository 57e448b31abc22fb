import ClusterHost
import ClusterModel
import Cryptography
import LinuxIO
import ProcessSupport
import Storage

/// Takes a stopped node out of its mesh, so that it can start with another token. It deletes nothing.
package enum MeshDeparture {
    /// Stops the datastore, renames its data, and moves the identity and the mesh's state aside.
    ///
    /// - Returns: where the state is now; `nil` if the machine is in no mesh.
    package static func run(_ loader: SettingsLoader) async throws(CommandFailure) -> String? {
        let inputs = try loader.readAll()
        let location = try loader.stateLocation(inputs)
        let launch = DatastoreLaunch(
            try loader.resolve(inputs.sources).options, mesh: DatastoreLaunch.Mesh(),
            stateDirectory: location.path)
        let directory: StateDirectory
        do throws(StorageError) {
            guard try PreviousMesh.exists(at: location) else { return nil }
            directory = try StateDirectory(location)
        } catch .locked {
            let stop = ServiceCommands.current.stop.map { " with `\($0)`" } ?? ""
            throw .refused("the node is running", fix: "stop it\(stop), then try again")
        } catch {
            throw CommandFailure(NodeServiceError.storage(error))
        }
        do throws(HostFailure) {
            try await launch.runner.setAside(in: directory)
        } catch {
            throw .operating(
                "cannot move the datastore aside: \(error)", fix: "fix that error, then try again")
        }
        StoppedProtection.releaseMesh(stateDirectory: directory.path)
        do throws(StorageError) {
            let datastore = SystemFile.names(in: directory.path).filter {
                $0 == "cluster" || $0.hasPrefix("cluster.")
            }
            return try PreviousMesh.moveAside(
                in: directory, others: datastore + [BackupPaths.directory])
        } catch {
            throw CommandFailure(NodeServiceError.storage(error))
        }
    }
}

extension DatastoreRunner {
    /// Stops the datastore of a stopped node, and renames its data.
    func setAside(in directory: StateDirectory) async throws(HostFailure) {
        // Stopping a datastore opens no grant and needs no cluster token.
        var settings = ClusterExecutor.Settings(
            directory: directory.path(of: "cluster"), privateKey: StaticPrivateKey(.random()),
            clusterToken: "")
        settings.runner = self
        try await ClusterExecutor.setAsideCopiedDatastore(settings)
    }
}
