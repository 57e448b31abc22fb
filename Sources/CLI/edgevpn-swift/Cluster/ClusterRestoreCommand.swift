import Administration
import ArgumentParser
import ClusterHost
import NodeClient
import Operations
import ProcessSupport

extension ClusterCommand {
    struct Restore: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "restore",
            abstract:
                "Restore the cluster from a backup or a snapshot, or recover from a lost quorum (beta).",
            discussion: """
                With a backup, this machine rebuilds the cluster, also after all servers are lost. \
                That requires the owner key. The machines that the plan shows rename their data \
                and rejoin. A server that is offline keeps its data until you choose a history.

                With a snapshot, run this on a server. The datastore stops on all servers, this \
                machine starts it from the snapshot, and the other servers rename their data and \
                rejoin. Without a file, this server's current data is used: do that when most \
                servers are lost.

                A file that is damaged or belongs to another cluster is rejected before anything \
                stops. Nothing is deleted. The command supports etcd, K3s and kubeadm.
                """)

        @Argument(
            help: ArgumentHelp(
                "A backup, or a snapshot taken by the node, `etcdctl snapshot save` or `k3s etcd-snapshot save`.",
                valueName: "file"))
        var file: String?

        @Option(
            help: ArgumentHelp(
                "Continue without this stopped or lost server. Repeat for each server.",
                valueName: "machine"))
        var without: [String] = []

        @Flag(
            help:
                "Accept a snapshot of another cluster, or on a machine that is not a server. Plain etcd only."
        )
        var allowForeign = false

        @Option(
            help: ArgumentHelp(
                "Rebuild from a snapshot with this K3s token file or this copy of /etc/kubernetes/pki.",
                valueName: "path"))
        var secrets: String?

        @Option(
            help: ArgumentHelp(
                "Decrypt the backup with this previous owner key.", valueName: "file"))
        var backupKey: String?

        @OptionGroup var options: RecoveryOptions

        func run() async throws {
            try requireFile()
            let path = try file.map { try absolutePath($0, option: "FILE") }
            if let path, BackupFile.isBackup(path) {
                guard without.isEmpty else {
                    throw CommandFailure.usageError(
                        "--without", "a backup replaces all servers, so none needs to be excluded",
                        fix: "remove the flag")
                }
                return try await options.run {
                    try await $0.rebuild(from: path, backupKey: backupKey)
                }
            }
            if let path, backupKey != nil {
                throw CommandFailure.usageError(
                    "--backup-key", "\(path) is not a backup, or cannot be read",
                    fix: "specify a backup, or remove the flag")
            }
            if let path, try await isRebuild() {
                let secrets = try secrets.map { try absolutePath($0, option: "--secrets") }
                return try await options.run {
                    try await $0.rebuild(fromSnapshot: path, secrets: secrets)
                }
            }
            if let path, try await options.node.ask(ShowCluster()).cluster.role != "server" {
                printError(
                    "note: \(path) is not a backup, so it is treated as a plain snapshot; to rebuild the cluster from one, add --secrets, or --allow-foreign for etcd"
                )
            }
            try await restoreInPlace(path)
        }

        /// An unset shell variable must not turn a restore from a file into one without.
        private func requireFile() throws {
            let (key, isAlone) = (options.key, without.isEmpty)
            let flags = [
                "--secrets": secrets != nil, "--backup-key": backupKey != nil,
                "--allow-foreign": allowForeign, "--admin-key": key.key.adminKey != nil && isAlone,
                "--token-file": key.tokenFile != nil && isAlone,
            ]
            let flag = flags.filter(\.value).keys.min()
            guard file?.isEmpty ?? (flag != nil) else { return }
            throw CommandFailure.usageError(
                "FILE", "the file is missing" + (flag.map { ", which \($0) needs" } ?? ""),
                fix: "specify a backup or a snapshot, and check for an unset shell variable")
        }

        private func isRebuild() async throws -> Bool {
            guard secrets == nil else { return true }
            guard allowForeign else { return false }
            return try await options.node.ask(ShowCluster()).cluster.role != "server"
        }

        private func restoreInPlace(_ snapshot: String?) async throws {
            let (client, printer) = (
                try options.node.client(timeout: .seconds(300)),
                ProgressPrinter(isSilent: options.output.json)
            )
            var recovery = try await options.open()
            var result: ProgressModel?
            let (dryRun, lines) = try await recovery.restoreInPlace(
                from: snapshot, without: without, allowForeign: allowForeign
            ) { begun in
                result = try await printer.printUntilDone(
                    begun,
                    fix: "the other servers continue with their existing data; nothing was deleted"
                ) {
                    try await client.ask(ShowRestore())
                }
            }
            if let dryRun { return try options.output.show(dryRun, isProse: true) { dryRun.text } }
            result?.steps += lines
            try options.output.show(result) { lines.joined(separator: "\n") }
        }
    }
}
