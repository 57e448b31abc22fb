import Administration
import ArgumentParser
import NodeClient
import Operations
import ProcessSupport

extension ClusterCommand {
    struct Backup: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "backup",
            abstract: "Save, list and verify encrypted backups of the cluster (beta).",
            discussion: """
                A backup holds all that `cluster restore` needs to rebuild the cluster on new \
                machines, except the contents of volumes. Only the owner key can read it. To let \
                a member fetch backups by itself, run `set --keep-backups 14` there.
                """,
            subcommands: [Save.self, List.self, Verify.self])

        struct Save: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "save", abstract: "Write a backup to a file (beta).",
                discussion: """
                    A server writes a new backup. A machine with `keep-backups` supplies its \
                    newest intact copy, and warns if it also has a copy of another cluster. With \
                    --on, this machine needs the grant `backup`.
                    """)

            @Argument(help: "The file to create.")
            var file: String

            @Option(help: "Write this backup from `cluster backup list` instead.")
            var id: String?

            @OptionGroup var node: MachineOptions
            @OptionGroup var output: OutputOptions

            func run() async throws {
                let saved = try await node.saveBackup(to: file, id: id)
                try output.show(saved) { saved.path }
                if (try? await node.local.ask(ProveOwnerKey()))?.isSafe == false {
                    output.warn(["\(ProveOwnerKey.problem); \(ProveOwnerKey.fix)"])
                }
            }
        }

        struct List: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "list",
                abstract: "List the backups on this machine, oldest first (beta).",
                discussion: """
                    CLUSTER is `other` for a backup from before a reset or a new bootstrap. With \
                    --on, this machine needs the grant `backup`.
                    """)

            @OptionGroup var node: MachineOptions
            @OptionGroup var output: OutputOptions

            func run() async throws {
                let backups = try await node.client().ask(ListBackups())
                try output.show(backups) { backupTable(backups) }
            }
        }

        struct Verify: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "verify",
                abstract:
                    "Verify that a backup, the owner key and the token suffice for a rebuild (beta).",
                discussion: """
                    Pass the copies that you keep for an emergency with --admin-key and \
                    --token-file. The token is checked only if you pass it.

                    With a file, the command needs neither a running node nor root, and changes \
                    nothing. Without one, it verifies what `cluster backup save` would write. For \
                    --load, and to list the local volumes of Kubernetes, it unpacks the backup into a \
                    private directory in TMPDIR or /var/tmp, and deletes that directory afterward.
                    """)

            @Argument(help: "The backup. (default: the node's newest)")
            var file: String?

            @Flag(help: "Also load the snapshot into a temporary etcd, if etcd is installed.")
            var load: Bool = false

            @OptionGroup var key: OwnerKeyOptions
            @OptionGroup var node: MachineOptions
            @OptionGroup var output: OutputOptions

            func run() async throws {
                let checks = DrillReport.Checks(
                    loadsSnapshot: load, checksToken: key.tokenFile != nil)
                guard let file else {
                    let report = try await DrillReport(
                        copying: copyNewest, trust: node.local.ask(ShowTrust()), keys: key.keys,
                        checks)
                    return try output.show(report) { report.text }
                }
                guard node.on == nil else {
                    throw CommandFailure.usageError(
                        "--on", "this option selects a backup, and so does FILE",
                        fix: "remove one of the two")
                }
                let path = try absolutePath(file, option: "FILE")
                let report = try DrillReport(path: path, keys: key.keys, checks)
                try output.show(report) { report.text }
            }

            private func copyNewest(to path: String) async throws {
                guard try await node.saveBackup(to: path, id: nil).isNewestCopy != true else {
                    return
                }
                printError(
                    "note: a server has just written this backup; to verify a copy that outlives the "
                        + "servers, pass its file, or --on with a machine that keeps backups")
            }
        }
    }
}

extension MachineOptions {
    fileprivate func saveBackup(to file: String, id: String?) async throws -> BackupModel {
        let client = try await client(timeout: .seconds(630))
        let saved = try await client.saveBackup(to: file, id: id)
        if saved.isNewestCopy == true, let stored = try? await client.ask(ListBackups()) {
            for warning in warnings(aboutCopy: saved.id, among: stored) {
                printError("warning: \(warning)")
            }
        }
        return saved
    }
}
