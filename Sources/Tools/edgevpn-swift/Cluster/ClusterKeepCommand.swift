import ArgumentParser
import Consensus
import Cryptography
import MeshBase
import Operations
import ProcessSupport

extension ClusterCommand {
    struct Keep: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "keep",
            abstract:
                "Resolve a split brain by choosing which cluster to keep. Requires the admin key.",
            discussion: """
                If the token lets the nodes elect a founder, two groups of nodes that have never \
                been in contact can each bootstrap a cluster. This command keeps one of the two. \
                The nodes of the other cluster stop their datastore, rename its data and join the \
                cluster that you keep. Nothing is deleted. The admin key signs the request \
                locally and is never transmitted.
                """)

        @Argument(
            help: ArgumentHelp(
                "The hostname or node ID of the founder of the cluster to keep.",
                valueName: "founder"))
        var founder: String

        @Option(
            name: .long,
            help: ArgumentHelp(
                "Read the admin key from this file, which `token new --admin-key` created.",
                valueName: "file"))
        var adminKey: String

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let admin = try AdminKeyFile.read(adminKey)
            let client = try node.client()
            let status = try await client.ask(ShowStatus())
            let cluster = try await client.ask(ShowCluster())
            guard cluster.meshID == admin.meshID.hex else {
                throw CommandFailure.usageError(
                    "--admin-key", "this admin key belongs to a different mesh",
                    fix: "use the admin key that was created with this mesh's token")
            }
            guard let digits = cluster.policyHash, let bytes = [UInt8](hex: digits),
                let policyHash = Bytes32(bytes), let generation = cluster.cluster.generation
            else {
                throw CommandFailure.refused(
                    "this mesh has no bootstrap policy", fix: "there is no cluster to keep")
            }
            let choice = SplitBrainChoice(
                generation: UInt32(generation), founder: try founder(in: status),
                meshID: admin.meshID, policyHash: policyHash
            ) { admin.rootKey.sign($0).bytes }
            let answer = try await client.ask(CommandFounding(signedReset: choice.encoded))
            try output.show(answer) { answer.explanation?.facts.joined(separator: "\n") ?? "" }
        }

        private func founder(in status: StatusModel) throws -> NodeID {
            let machines =
                [(status.node.id, status.node.hostname as String?)]
                + status.peers.map { ($0.id, $0.hostname) }
            let found = machines.filter { $0.0 == founder || $0.1 == founder }
            guard found.count == 1, let bytes = [UInt8](hex: found[0].0).flatMap({ Bytes32($0) })
            else {
                throw CommandFailure.usageError(
                    "FOUNDER",
                    found.isEmpty
                        ? "no known node has this hostname or ID"
                        : "several nodes have this hostname",
                    fix:
                        "use the founder's node ID; run `edgevpn-swift cluster status` on "
                        + "a node of that cluster to find it"
                )
            }
            return NodeID(bytes)
        }
    }
}
