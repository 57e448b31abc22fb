import ProcessSupport
import ArgumentParser
import Glibc
import Operations

extension ClusterCommand {
    struct Env: AsyncParsableCommand {
        static let usage = #"eval "$(edgevpn-swift cluster env)""#
        static let configuration = CommandConfiguration(
            commandName: "env",
            abstract: "Print shell commands that connect etcdctl to the cluster.",
            discussion: """
                Run `\(usage)` as root on a server or an agent. It sets ETCDCTL_ENDPOINTS to all \
                servers, and ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY to the paths of this \
                machine's files. Without these variables, etcdctl connects to 127.0.0.1:2379, which \
                is never the cluster. Run it again after servers have been added or replaced.
                """)

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let client: EtcdClientModel
            do {
                client = try await node.ask(ShowEtcdClient())
            } catch {
                // `eval` succeeds on empty input, and a script would go on to use the wrong etcd.
                if !output.json, isatty(STDOUT_FILENO) == 0 {
                    write(bytes: Array("false\n".utf8), to: STDOUT_FILENO)
                }
                throw error
            }
            try output.show(client) {
                [
                    ("ENDPOINTS", client.endpoints.joined(separator: ",")),
                    ("CACERT", client.caFile), ("CERT", client.certificateFile),
                    ("KEY", client.keyFile),
                ].map { name, value in "export ETCDCTL_\(name)=\(Env.quoted(value))" }
                    .joined(separator: "\n")
            }
        }

        /// Quotes `text` as one word for a POSIX shell.
        private static func quoted(_ text: String) -> String {
            let parts = text.unicodeScalars.map { $0 == "'" ? #"'\''"# : String($0) }
            return "'" + parts.joined() + "'"
        }
    }
}
