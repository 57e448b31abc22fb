import ArgumentParser
import Glibc
import NodeClient
import Operations
import ProcessSupport

extension ClusterCommand {
    struct Env: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "env",
            abstract: "Print shell commands that connect etcdctl to the cluster.",
            discussion: """
                Run `\(ClusterText.environmentUsage)` as root on a server, or on an agent of a plain etcd. It sets \
                ETCDCTL_ENDPOINTS to all servers, and ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY to \
                the paths of this machine's files. Without these variables, etcdctl cannot connect to \
                the cluster. Run it again after servers have been added or replaced.
                """)

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let client: EtcdClientModel
            do {
                client = try await node.ask(ShowEtcdClient())
            } catch {
                // `eval` succeeds on empty input, and a script would go on to use the wrong etcd.
                if !output.json, isatty(STDOUT_FILENO) == 0 { writeLine("false") }
                throw error
            }
            try output.show(client) { ClusterText.environment(client) }
        }

    }
}
