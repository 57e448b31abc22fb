import ArgumentParser
import Consensus
import Cryptography
import MeshBase
import Operations
import ProcessSupport

/// `cluster explain`, and the operator commands for cases that no quorum can decide.
extension ClusterCommand {
    struct Explain: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "explain",
            abstract: "Explain the status of the cluster bootstrap and what you can do next.")

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let status = try await node.ask(ShowCluster())
            let text = status.explanation ?? ExplanationModel()
            try output.show(text, isProse: true) { words(text) }
        }
    }

    struct Init: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "init",
            abstract: "Bootstrap the cluster on this machine without waiting for its turn.",
            discussion: """
                A quorum of voters must still agree. With `--genesis single` or `--genesis \
                external`, this command is the only way to bootstrap the cluster. With `--genesis \
                count`, it bootstraps even if other machines have existing datastore data.
                """)

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            try await give(CommandFounding(.found), to: node, output)
        }
    }

    struct Takeover: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "takeover",
            abstract: "Replace a founder that failed before the cluster was ready.",
            discussion: """
                The voters agree only when nothing that the founder started can still be running, \
                which takes twice the duration of the lease that they granted it. If the previous \
                founder comes back, it renames its data and joins the new cluster.
                """)

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            try await give(CommandFounding(.takeover), to: node, output)
        }
    }

    struct Reset: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "reset",
            abstract: "Discard the cluster and bootstrap a new one. Requires the admin key.",
            discussion: """
                Use this command when you have lost more voters than the bootstrap policy allows. \
                Every node stops its datastore and renames the data. Nothing is deleted. The \
                admin key signs the request locally and is never transmitted.
                """)

        @Option(
            name: .long,
            help: ArgumentHelp(
                "Read the admin key from this file, which `token new --admin-key` created.",
                valueName: "file"))
        var adminKey: String

        @Flag(name: .long, help: "Reset even if the cluster is ready.")
        var evenIfReady = false

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let admin = try AdminKeyFile.read(adminKey)
            let status = try await node.ask(ShowCluster())
            guard status.meshID == admin.meshID.hex else {
                throw CommandFailure.usageError(
                    "--admin-key", "this admin key belongs to a different mesh",
                    fix: "use the admin key that was created with this mesh's token")
            }
            guard let digits = status.policyHash, let bytes = [UInt8](hex: digits),
                let policyHash = Bytes32(bytes), let generation = status.cluster.generation
            else {
                throw CommandFailure.refused(
                    "this mesh has no bootstrap policy", fix: "there is nothing to reset")
            }
            let isReady = status.certificates.contains { $0.value.hasPrefix("ready") }
            guard evenIfReady || !isReady else {
                throw CommandFailure.refused(
                    "the cluster is ready, and a reset would stop it on every machine",
                    fix: "pass --even-if-ready to reset it anyway")
            }
            let reset = FoundingReset(
                generation: UInt32(generation) + 1, meshID: admin.meshID, policyHash: policyHash
            ) { admin.rootKey.sign($0).bytes }
            try await give(CommandFounding(signedReset: reset.encoded), to: node, output)
        }
    }
}

private func give(
    _ command: CommandFounding, to node: APIOptions, _ output: OutputOptions
) async throws {
    let status = try await node.ask(command)
    try output.show(status, isProse: true) {
        words(status.explanation ?? ExplanationModel())
    }
}

private func words(_ text: ExplanationModel) -> String {
    let next = text.next.isEmpty ? [] : ["", "What you can do:"] + text.next.map { "- \($0)" }
    return (text.facts + next).joined(separator: "\n")
}
