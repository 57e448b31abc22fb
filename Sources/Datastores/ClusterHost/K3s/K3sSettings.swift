import ClusterModel
import Configuration
import FoundationEssentials
import NetAddress
import Synchronization

/// The paths of K3s on this machine, and how it is started.
package struct K3sSettings: Sendable {
    /// The init system that manages the K3s process (`--init`).
    package enum ProcessManager: Sendable {
        case supervise, systemd, openrc
    }

    /// A path, or a name in the standard directories.
    package var program: String
    package var dataDirectory: String
    package var configDirectory: String
    /// The mesh interface, which flannel is configured to use.
    package var interface: String
    /// Returns the additional names and addresses of the API, given a server's address.
    package var apiNames: @Sendable (IPAddress) -> [String]
    package var processManager: ProcessManager
    /// The command that units run before they start; see ``UnitGate``.
    package var gate: [String]
    /// For a supervised K3s. A unit has its own environment file.
    package var proxy = ProxyVariables()
    var podZone: String?
    /// Returns the ways in which K3s is started here; see ``onThisMachine(findsData:)``.
    package var launches: @Sendable () -> [K3sLaunch] = { [] }

    package static let defaultDataDirectory = "/var/lib/rancher/k3s"
    package static let defaultConfigDirectory = "/etc/rancher/k3s"

    package init(
        program: String = "k3s", dataDirectory: String = K3sSettings.defaultDataDirectory,
        configDirectory: String = K3sSettings.defaultConfigDirectory, interface: String,
        apiNames: @escaping @Sendable (IPAddress) -> [String] = { _ in [] },
        processManager: ProcessManager = .supervise, gate: [String] = []
    ) {
        self.program = program
        self.dataDirectory = dataDirectory
        self.configDirectory = configDirectory
        self.interface = interface
        self.apiNames = apiNames
        self.processManager = processManager
        self.gate = gate
    }

    fileprivate init(_ setup: DatastoreSetup) {
        let config = setup.config
        self.init(
            program: config.k3sBinary ?? "k3s",
            dataDirectory: config.k3sDataDirectory ?? K3sSettings.defaultDataDirectory,
            configDirectory: config.k3sConfigDirectory ?? K3sSettings.defaultConfigDirectory,
            interface: config.interfaceName ?? "", apiNames: setup.apiNames,
            processManager: ProcessManager(config.initSystem), gate: setup.gate)
        podZone = setup.podZone
        proxy = ProxyVariables(environment: ProcessInfo.processInfo.environment)
        self = onThisMachine(findsData: config.k3sDataDirectory == nil)
    }

    // The paths of K3s' own files.

    var dropInDirectory: String { configDirectory + "/config.yaml.d" }
    var dropIn: String { dropInDirectory + "/" + K3sPlan.dropInName }
    /// Whether a node has configured this K3s.
    package var isManaged: Bool { fileExists(dropIn) }
    var mainConfiguration: String { configDirectory + "/config.yaml" }
    /// The admin kubeconfig that K3s writes on a server.
    package var adminKubeconfig: String { configDirectory + "/k3s.yaml" }
    var agentKubeconfig: String { dataDirectory + "/agent/kubelet.kubeconfig" }
    /// An agent's copy of the server CA.
    var agentCAFile: String { dataDirectory + "/agent/server-ca.crt" }
    /// Where an agent lists the servers that it knows (pkg/agent/loadbalancer/config.go).
    var agentServersFile: String { dataDirectory + "/agent/etc/k3s-agent-load-balancer.json" }
    var serverDirectory: String { dataDirectory + "/server" }
    /// If this exists, `k3s server` starts as its previous member, regardless of its configuration.
    var writeAheadLog: String { serverDirectory + "/db/etcd/member/wal" }
    /// Each of these, if it exists, means that this machine must not bootstrap a cluster.
    package var datastorePaths: [String] { [writeAheadLog, sqlite] + foreignFiles }

    var sqlite: String { serverDirectory + "/db/state.db" }
    /// Exists after this member was removed from the cluster.
    var tombstone: String { serverDirectory + "/db/etcd/tombstone" }
    var authority: String { serverDirectory + "/tls/server-ca.crt" }
    var serverToken: String { serverDirectory + "/token" }
    var agentToken: String { serverDirectory + "/agent-token" }

    /// The drop-ins in the order in which K3s reads them.
    var dropInNames: [String] { Self.dropInNames(in: dropInDirectory) }

    private static func dropInNames(in directory: String) -> [String] {
        directoryEntries(directory).filter { name in
            let isDirectory = fileExists("\(directory)/\(name)/")
            return !isDirectory && [".yaml", ".yml"].contains { name.lowercased().hasSuffix($0) }
        }
    }

    func api(_ role: DatastoreRole, interrupt: Int32) -> KubernetesClient {
        KubernetesClient(
            kubeconfig: role == .server ? adminKubeconfig : agentKubeconfig, interrupt: interrupt)
    }

    func etcd(interrupt: Int32) -> LocalEtcd {
        let tls = serverDirectory + "/tls/etcd"
        return LocalEtcd(
            clientFiles: TLSFiles(in: tls, authority: "server-ca.crt", pair: "client"),
            peerFiles: TLSFiles(in: tls, authority: "peer-ca.crt", pair: "peer-server-client"),
            dataDirectory: serverDirectory + "/db/etcd", interrupt: interrupt)
    }

    /// Returns the configuration files that the node does not write, in the order in which K3s reads
    /// them.
    func operatorPaths(_ main: String) -> [String] {
        let own = [K3sPlan.dropInName, K3sAgentSettings.lateDropInName]
        return [main].filter(fileExists)
            + Self.dropInNames(in: main + ".d").filter { !own.contains($0) }.map {
                "\(main).d/\($0)"
            }
    }

    /// Returns the operator's files that K3s reads before and after the node's drop-in.
    func operatorFiles() throws(HostFailure) -> (earlier: [K3sConfigFile], later: [K3sConfigFile]) {
        var files: [K3sConfigFile] = []
        for path in operatorPaths(mainConfiguration) { files.append(try K3sConfigFile(path: path)) }
        return (files.filter { $0.path < dropIn }, files.filter { $0.path > dropIn })
    }
}

/// Derives the settings once, so that all parts of a node use the same directories.
final class SharedK3sSettings: Sendable {
    private let settings: Mutex<K3sSettings?> = Mutex(nil)

    func value(for setup: DatastoreSetup) -> K3sSettings {
        settings.withLock { settings in
            let value = settings ?? K3sSettings(setup)
            settings = value
            return value
        }
    }
}

extension K3sSettings.ProcessManager {
    fileprivate init(_ choice: InitSystemMode) {
        // K3s' installer writes only one of them.
        let units = ["k3s", "k3s-agent"]
        self =
            switch choice {
            case .systemd: .systemd
            case .openrc: .openrc
            case .supervise: .supervise
            case .auto:
                units.contains { systemdHasUnit(unit: $0) }
                    ? .systemd : openRCHasService(unit: "k3s") ? .openrc : .supervise
            }
    }
}

extension K3sSettings {
    /// Returns the init system that manages the K3s process.
    func service(child: SupervisedService, directory: String) -> any InitSystem {
        switch processManager {
        case .supervise: return child
        case .openrc: return OpenRCService(gate: gate, directory: directory, child: child)
        case .systemd:
            // A K3s that still runs under an earlier node's supervisor would collide with the unit.
            if child.adopt(unit: "") { return child }
            let groups = (try? readText("/proc/self/cgroup")) ?? ""
            return SystemdService(
                systemPaths: SystemdService.SystemPaths(daemonUnit: ownUnit(controlGroups: groups)),
                gate: gate)
        }
    }
}
