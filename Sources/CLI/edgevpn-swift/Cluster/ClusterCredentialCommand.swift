import ArgumentParser
import ClusterHost
import HTTPAPI
import LinuxIO
import MeshBase
import NodeClient
import Operations
import ProcessSupport

extension ClusterCommand {
    struct Credential: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "credential",
            abstract: "Print this machine's client certificate for kubectl.",
            discussion: "kubectl runs this credential plugin. `cluster kubeconfig` configures it.")

        @OptionGroup var node: APIOptions

        func run() async throws {
            let credential = try await node.client(timeout: .seconds(60)).ask(
                GetKubectlCredential())
            let result = ExecCredential.object(
                certificate: credential.certificate, key: credential.key,
                renewal: Int(clamping: SystemClock.wallNanoseconds() / 1_000_000_000)
                    + credential.renewInSeconds)
            print(result.text)
        }

        static func printKubeconfig(_ node: APIOptions) async throws {
            let client = try node.client(timeout: .seconds(60))
            let credential: KubectlCredentialModel
            do {
                credential = try await client.ask(GetKubectlCredential())
            } catch {
                guard case .answered(let problem) = error else { throw error }
                // Scripts expect status 1 from a machine that has no kubeconfig.
                throw CommandFailure.operating(problem.message, fix: problem.fix)
            }
            let binary = SystemFile.linkTarget("/proc/self/exe") ?? "edgevpn-swift"
            // The user who runs kubectl needs the same access to the node as this command.
            let prefix = ProcessInput.current.environment["SUDO_UID"] == nil ? [] : ["sudo"]
            let plugin = prefix + [binary, "cluster", "credential", "--api", "\(client.address)"]
            print(KubeconfigText.text(credential, plugin: plugin))
        }
    }
}
