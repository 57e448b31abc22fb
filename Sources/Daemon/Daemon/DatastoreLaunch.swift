import ClusterHost
import ClusterModel
import Configuration
import Cryptography
import Logging
import MeshBase
import MeshNode
import NetAddress
import ProcessSupport
import Runtime

/// Starts the datastore's server, in the node's own process or in the root helper.
package struct DatastoreLaunch: Sendable {
    /// What the datastore needs to know about the mesh. None of it is secret.
    package struct Mesh: Codable, Sendable {
        let zone: String
        let id: String
        /// Of the mesh's IPv4 range.
        let prefixLength: Int

        package init(_ config: DaemonOptions, token: NetworkToken) {
            zone = config.dnsZone ?? "\(token.name).internal"
            id = token.meshID.hex
            prefixLength = token.ipv4Range.length
        }

        /// Suffices to stop a datastore.
        init() { (zone, id, prefixLength) = ("", "", 0) }
    }

    let mesh: Mesh
    /// `nil` without the mesh interface, which a datastore requires.
    let datastore: Datastore?
    private let setup: DatastoreSetup

    /// - Parameter stateDirectory: `nil` if it cannot be determined.
    package init(_ config: DaemonOptions, mesh: Mesh, stateDirectory: String?) {
        self.mesh = mesh
        datastore = config.interfaceName.flatMap { _ in Datastore.of(config.clusterKind) }
        let locations = K3sDirectories(
            dataDirectory: config.k3sDataDirectory, configDirectory: config.k3sConfigDirectory)
        let apiAddress = { @Sendable (server: IPAddress) -> IPAddress? in
            IPPrefix(server, length: mesh.prefixLength).flatMap { Cluster.serviceAddress(in: $0) }
        }
        // The current hostname comes first, so that certificates follow a rename.
        let names = [config.hostname, Cluster.controlPlaneName].map { "\($0).\(mesh.zone)" }
        var setup = DatastoreSetup(
            config: config, stateDirectory: stateDirectory,
            apiNames: { names + (apiAddress($0).map { ["\($0)"] } ?? []) },
            gate: locations.gate(stateDirectory: config.stateDirectory))
        setup.zone = mesh.zone
        setup.apiAddress = apiAddress
        self.setup = setup
    }

    package var runner: DatastoreRunner { datastore?.runner(setup) ?? .etcd }

    /// Paths outside the state directory whose existence means that a datastore was set up.
    package var dataPaths: [String] {
        setup.config.datastorePaths ?? datastore?.k3s?(setup).datastorePaths ?? []
    }

    /// Reads the datastore's configuration, which requires root.
    var servesLAN: Bool { datastore?.servesLAN(setup) ?? false }

    /// Returns why this machine cannot run the datastore, if it cannot. Requires root, and blocks.
    ///
    /// - Parameter inputs: the sources at the start, which `loader` reads again if necessary.
    package func obstacle(_ loader: SettingsLoader?, _ inputs: SettingsLoader.Inputs?)
        -> DatastorePreflightError?
    {
        guard setup.config.clusterRole != .none, let datastore else { return nil }
        do throws(CommandFailure) {
            if inputs?.hasUnstoredSettings == true {
                try loader?.readFiles(after: inputs).cloud?.storeSettings(for: setup.config)
            }
        } catch {
            return error.problems.first.map {
                DatastorePreflightError(message: $0.descriptionWithoutFix, fix: $0.fix)
            }
        }
        do throws(DatastorePreflightError) {
            try datastore.check(setup)
        } catch {
            return error
        }
        BootFiles.flush(BootFiles.ofDatastore(setup.config))
        return nil
    }

    /// Returns the bootstrap generation that the node has saved, or 0.
    package static func meshGeneration(in stateDirectory: String) -> UInt32 {
        NodeStore.savedGeneration(inStateDirectory: stateDirectory)
    }

    /// - Parameter key: decrypts grants.
    package func start(
        in stateDirectory: String, key: StaticPrivateKey, logger: Logger,
        report: @escaping @Sendable (HostReport) -> Void
    ) -> DatastoreServer {
        let directory = "\(stateDirectory)/cluster"
        var host = ClusterExecutor.Settings(
            directory: directory, privateKey: key, clusterToken: "edgevpn-\(mesh.id)")
        host.runner = runner
        host.meshGeneration = { Self.meshGeneration(in: stateDirectory) }
        host.log = { logger.warning("\($0)") }
        host.inform = { logger.info("\($0)") }
        if let path = datastore?.adminKubeconfig?(setup) {
            do throws(HostFailure) {
                try KubeconfigSource(path: path, prefixLength: mesh.prefixLength)
                    .store(in: directory)
            } catch {
                logger.warning("`cluster kubeconfig` cannot use the shared API address: \(error)")
            }
        }
        var server = DatastoreServer(
            executor: ClusterExecutor(settings: host, report: report), k3s: datastore?.k3s?(setup),
            restore: datastore?.restore?(setup, directory), etcd: datastore?.etcd?(setup, directory)
        )
        server.adminKubeconfig = datastore?.adminKubeconfig?(setup)
        server.dataDirectories = datastore?.dataDirectories(setup) ?? []
        return server
    }
}

extension Diagnostic {
    init(_ obstacle: DatastorePreflightError) {
        self.init(
            .datastoreUnavailable, obstacle.message,
            remedy: Remedy(obstacle.command.map { .shell($0) } ?? .manual(obstacle.fix)))
    }
}
