import ArgumentParser
import ClusterHost
import ClusterModel
import Daemon
import Glibc
import MeshNode
import NetAddress
import NodeClient
import Operations
import ProcessSupport
import Storage

private func clusterDirectory(_ stateDirectory: String?) throws -> String {
    do throws(StorageError) {
        return try StateLocation.find(chosen: stateDirectory).path + "/cluster"
    } catch {
        throw CommandFailure.operating("\(error)", fix: error.fix)
    }
}

extension ClusterCommand {
    struct MayStart: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "may-start",
            abstract: "Check whether K3s may start on this machine.",
            discussion: """
                The K3s service runs this check before every start. It exits with status 0 if K3s \
                may start, and 3 if not. It reads only local state, so it also works while the \
                node is stopped. If the result is uncertain, it exits with status 3, and the node \
                starts the service later.
                """)

        @Option(help: ArgumentHelp("Use this state directory.", valueName: "dir"))
        var stateDir: String?
        @Option(
            name: .customLong("k3s-data-dir"),
            help: ArgumentHelp(
                "Use this K3s data directory. (default: the one that K3s is configured with)",
                valueName: "dir"))
        var k3sDataDir: String?
        @Option(
            name: .customLong("k3s-config-dir"),
            help: ArgumentHelp(
                "Use this K3s configuration directory. (default: /etc/rancher/k3s)",
                valueName: "dir"))
        var k3sConfigDir: String?
        @Flag(help: "Check for the k3s-agent service instead of the server.")
        var agent = false
        @OptionGroup var output: OutputOptions

        private struct Answer: Codable {
            var mayStart: Bool
            var reason: String
        }

        func run() throws {
            let verdict = UnitGate.verdict(
                directory: try clusterDirectory(stateDir),
                k3s: K3sDirectories(dataDirectory: k3sDataDir, configDirectory: k3sConfigDir)
                    .settings,
                role: agent ? .agent : .server)
            switch verdict {
            case .allowed(let reason):
                try output.show(Answer(mayStart: true, reason: reason)) { "allowed: \(reason)" }
            case .refused(let reason):
                if output.json {
                    try output.show(Answer(mayStart: false, reason: reason)) { "" }
                    exitProgram(.refusedForSafety)
                }
                throw CommandFailure.refused(
                    reason,
                    fix: "run `edgevpn-swift cluster status` to see what the node is waiting for")
            }
        }
    }

    struct Kubeconfig: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "kubeconfig",
            abstract:
                "Print a kubeconfig for this machine or, on a server, for the administrator (beta).",
            discussion: """
                Run this as root on a server. The kubeconfig uses the API's shared address, which \
                forwards to a healthy server, so it keeps working when this server fails. It grants \
                full access to the cluster.

                On any other machine with a kubectl grant, the kubeconfig holds no secret, and \
                kubectl uses the identity of that machine. The command waits up to a minute for a server.
                """)

        @Option(help: ArgumentHelp("Use this state directory.", valueName: "dir"))
        var stateDir: String?
        @Option(
            name: .customLong("k3s-config-dir"),
            help: ArgumentHelp(
                "Use this K3s configuration directory. (default: /etc/rancher/k3s)",
                valueName: "dir"))
        var k3sConfigDir: String?

        @OptionGroup var node: APIOptions

        /// For a node that has just started, as in a CI job.
        private static let waitSeconds: Int = 60

        func run() async throws {
            var state = stateDir
            if state == nil, node.isExplicit {
                // The files of another node may be those of another cluster.
                guard case .unix = try node.client().address,
                    let own = try? await node.ask(ShowConfig()).stateDirectory
                else { return try await Credential.printKubeconfig(node) }
                state = own
            }
            let directory = try clusterDirectory(state)
            if !isServer(directory: directory),
                let known = try? await node.ask(ShowCluster()).cluster
            {
                if known.hasLeft != true, !known.works {
                    try await ConditionWait("cluster", timeout: Self.waitSeconds).run(node.client())
                }
                if try await node.ask(ShowCluster()).cluster.role != "server" {
                    return try await Credential.printKubeconfig(node)
                }
            }
            let source = KubeconfigSource(in: directory)
            let k3s = K3sDirectories(configDirectory: k3sConfigDir).settings
            let path = (k3sConfigDir == nil ? source?.path : nil) ?? k3s.adminKubeconfig
            do throws(HostFailure) {
                let text = try serverKubeconfig(directory: directory, path: path) { server in
                    let range = source.flatMap { IPPrefix(server, length: $0.prefixLength) }
                    return range.flatMap(Cluster.serviceAddress(in:)) ?? server
                }
                write(bytes: Array(text.utf8), to: STDOUT_FILENO)
            } catch {
                throw CommandFailure.operating(
                    error.description,
                    fix: "run it as root on a server of a Kubernetes cluster; for plain etcd, run "
                        + "`\(ClusterText.environmentUsage)`")
            }
            if source == nil {
                printError(
                    "note: this kubeconfig uses this server's own address; to get the shared "
                        + "address, \(ServiceCommands.current.restartAdvice) and run the command again"
                )
            }
        }
    }
}
