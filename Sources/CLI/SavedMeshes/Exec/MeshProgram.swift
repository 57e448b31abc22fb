import Administration
import ClusterHost
import Configuration
import LinuxIO
import MeshBase
import NodeClient
import Operations
import ProcessSupport

/// A program that `mesh exec` runs with access to one mesh. Sites reuse addresses and hostnames, so
/// everything that a client stores by those is kept apart for each mesh.
package struct MeshProgram: Sendable {
    private let arguments: [String]
    private let mesh: SavedMesh
    /// Without the wrappers of an enclosing `mesh exec`.
    private let searchPath: [String]

    private static let credentialRetryInterval: Duration = .seconds(2)

    private var kubeconfig: String { "\(mesh.directory)/kubeconfig" }

    package init(_ arguments: [String], in mesh: SavedMesh) throws(CommandFailure) {
        self.arguments = arguments
        self.mesh = mesh
        let inherited = VisitingNode.environment["PATH"]?.split(separator: ":").map(String.init)
        searchPath = (inherited ?? ChildProcess.searchPath).filter {
            !$0.hasPrefix(mesh.directory.parentPath)
        }
        _ = try program(in: searchPath)
    }

    package func run(during visit: Visit) async throws -> ProgramExit {
        guard let proxy = try await visit.client.ask(ShowStatus()).proxy?.address else {
            throw CommandFailure.operating("the node has no proxy", fix: "read \(mesh.logFile)")
        }
        let path = [try writeSSHWrappers(proxy: proxy)] + searchPath
        var environment = visit.environment.filter { !$0.key.lowercased().hasSuffix("_proxy") }
        environment["PATH"] = path.joined(separator: ":")
        // Go ignores all_proxy, so Helm still downloads charts over HTTPS.
        for name in ["all_proxy", "ALL_PROXY"] { environment[name] = "socks5h://\(proxy)" }
        environment["http_proxy"] = "http://\(proxy)"
        environment["no_proxy"] = "localhost,127.0.0.1,::1"
        environment["KUBECONFIG"] = kubeconfig
        // kubectl reads the file each time that it runs, so a script recovers with the cluster.
        let retries = try await BackgroundRetry(every: Self.credentialRetryInterval) {
            try await visit.client.ask(GetKubectlCredential())
        }.start { try writeKubeconfig($0, visit, proxy: proxy) }
        defer { retries?.cancel() }
        environment["KUBECACHEDIR"] = "\(mesh.directory)/kubectl-cache"
        let status = try await ForegroundProgram.run(
            [try program(in: path)] + arguments.dropFirst(), environment: environment)
        // A denial looks like a closed port to the program, and is forgotten when the node stops.
        if status != .status(0), let access = try? await visit.client.access(),
            !access.denials.isEmpty
        {
            printError("note: the access policy has denied this traffic:\n\(access.denialTable)")
        }
        return status
    }

    private func program(in path: [String]) throws(CommandFailure) -> String {
        guard let program = arguments.first.flatMap({ ChildCommand.find($0, in: path) }) else {
            throw .usageError(
                "mesh exec",
                arguments.first.map { "cannot find \(quoted($0))" } ?? "no program is specified",
                fix:
                    "specify an installed program, as in `mesh exec \(mesh.name) -- kubectl get nodes`"
            )
        }
        return program
    }

    /// Without this file, kubectl would use the user's default cluster. So it is also written if the
    /// mesh issues no credential, and the credential plugin then prints the reason.
    private func writeKubeconfig(
        _ credential: KubectlCredentialModel?, _ visit: Visit, proxy: String
    ) throws {
        let text = KubeconfigText.text(
            credential, context: mesh.name, proxy: "http://\(proxy)",
            plugin: [
                VisitingNode.program, "cluster", "credential", "--api", "\(visit.client.address)",
            ])
        try mesh.write(to: kubeconfig) { Array("\(text)\n".utf8) }
    }

    /// OpenSSH reads no proxy from the environment.
    ///
    /// - Returns: the directory of the wrappers.
    private func writeSSHWrappers(proxy: String) throws -> String {
        let directory = "\(mesh.directory)/bin"
        let separation = [
            "UserKnownHostsFile=\"\(mesh.directory)/known_hosts\"", "ControlPath=none",
        ]
        // The first value wins, so a jump host replaces the proxy. ssh reaches it with the same file.
        let configuration =
            separation + [
                "Include ~/.ssh/config", "Include /etc/ssh/ssh_config",
                "ProxyCommand \(VisitingNode.program.shellWord) mesh connect \(proxy) %h %p",
            ]
        let file = "\(mesh.directory)/ssh_config"
        try mesh.write(to: file) { configuration.flatMap { "\($0)\n".utf8 } }
        let options = ["-F", file] + separation.flatMap { ["-o", $0] }
        for name in ["ssh", "scp", "sftp"] {
            guard let program = ChildCommand.find(name, in: searchPath) else { continue }
            let command = ([program] + options).map(\.shellWord).joined(separator: " ")
            try mesh.write(to: "\(directory)/\(name)", mode: 0o700) {
                Array("#!/bin/sh\nexec \(command) \"$@\"\n".utf8)
            }
        }
        return directory
    }
}
