import Administration
import ArgumentParser
import HTTPAPI
import MeshBase
import Operations
import ProcessSupport

extension ClusterCommand {
    struct Leave: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "leave",
            abstract: "Remove this machine from the cluster.",
            discussion: """
                This machine evicts its pods, and a server removes it from the datastore. The \
                machine then stops its datastore and renames the data. It stays in the mesh. If \
                the remaining servers would have no quorum, the command changes nothing and exits \
                with status 3. To cancel a pending leave, or to join the cluster again later, run \
                `cluster rejoin`.
                """)

        @OptionGroup var node: MachineOptions
        @OptionGroup var output: OutputOptions
        @OptionGroup var plan: DryRunOptions
        @Flag(help: "Do not ask for confirmation.")
        var yes = false

        func run() async throws {
            let client = try await node.client()
            guard try await plan.show(PlanDeparture(nil), client, output) else { return }
            try Prompt(isAssumed: yes).confirmOnTerminal("Leave the cluster?")
            let status = try await client.leaveCluster()
            try output.show(status) { "\(node.on ?? "this machine") has left the cluster" }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract: "Remove a permanently failed machine from the cluster.",
            discussion: """
                Run this command on a server. It rejects a machine that is still online: run \
                `cluster leave` on that machine instead. If a removed machine comes back, it \
                moves its data to a backup directory and joins again. With the admin key, prefer \
                `forget` or `revoke`, which include this step and work on any member.
                """,
            aliases: ["rm", "delete"])

        @Argument(help: "The machine's name in the datastore, hostname, address or node ID.")
        var machine: String
        @OptionGroup var node: MachineOptions
        @OptionGroup var output: OutputOptions
        @OptionGroup var plan: DryRunOptions

        func run() async throws {
            let client = try await node.client()
            guard try await plan.show(PlanDeparture(machine), client, output) else { return }
            let removed = try await client.removeFromCluster(machine)
            try output.show(removed) { "\(removed.name) was removed from the datastore" }
        }
    }
}

extension DryRunOptions {
    /// - Returns: whether the command continues.
    fileprivate func show(_ departure: PlanDeparture, _ client: APIClient, _ output: OutputOptions)
        async throws -> Bool
    {
        func lines() async throws -> [String] {
            try await client.ask(departure).effects.map { "  " + $0.printable }
        }
        if dryRun {
            let outcome = AdminOutcome(notes: try await lines())
            try output.show(outcome) { outcome.text }
        } else if !output.json, let plan = try? await lines() {
            // If there is no plan, the command itself reports a rejection.
            for line in ["Plan:"] + plan { printError(line) }
        }
        return !dryRun
    }
}
