import ArgumentParser
import ClusterHost
import Glibc
import NodeClient
import Operations

extension ClusterCommand {
    struct Snapshot: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "snapshot", abstract: "Save and list snapshots of the cluster's etcd.",
            subcommands: [Save.self, List.self], defaultSubcommand: List.self)

        struct Save: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "save", abstract: "Take a snapshot on this server and print its path.",
                discussion:
                    "The file contains all of the cluster's secrets. It stays until you delete it.")

            @OptionGroup var node: MachineOptions
            @OptionGroup var output: OutputOptions

            func run() async throws {
                let saved = try await node.client(timeout: .seconds(630)).ask(SaveSnapshot())
                try output.show(saved) { saved.path }
            }
        }

        struct List: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "list", abstract: "List the snapshots on this machine.")

            @OptionGroup var node: MachineOptions
            @OptionGroup var output: OutputOptions

            func run() async throws {
                let snapshots = try await node.ask(ListSnapshots())
                try output.show(snapshots) { snapshotTable(snapshots, now: Double(time(nil))) }
            }
        }
    }
}
