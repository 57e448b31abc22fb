import Administration
import ArgumentParser
import NodeClient
import Operations
import PolicyFile
import ProcessSupport

struct AccessCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "access",
        abstract: "Restrict which machines can reach which ports, with an access policy.",
        discussion: """
            Without a policy, all traffic is allowed. With one, traffic must match a rule:

              groups:
                admins: [laptop]
                servers: [alpha, beta]
              rules:
                - {from: admins, to: servers, allow: [tcp/22, ping]}

            Examples:

              edgevpn-swift access check policy.yaml
              edgevpn-swift access apply policy.yaml
              edgevpn-swift access explain laptop alpha tcp/22
            """,
        subcommands: [
            Show.self, Check.self, Apply.self, Explain.self, Denials.self, Remove.self, Grant.self,
        ],
        defaultSubcommand: Show.self)

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Print the policy in force as a file, and each machine's groups and grants.")

        @OptionGroup var meshes: MeshOptions
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let access = try await node.client().access()
            try output.show(access) { access.text }
        }
    }

    struct Check: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "check",
            abstract: "Validate a policy file, run its tests and show what it would change.")

        @Argument(help: "The policy file, or - for standard input.")
        var file: String

        @Flag(help: "Check without a node, and assume that the machines exist.")
        var offline = false

        @OptionGroup var meshes: MeshOptions
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let review =
                offline ? PolicyReview(try PolicyFile(path: file, access: nil)) : try await review()
            try output.show(review) { review.text() }
        }

        private func review() async throws -> PolicyReview {
            let client = try node.client()
            let access = try await client.access()
            return try PolicyReview(
                try PolicyFile(path: file, access: access), access: access,
                mesh: try await MeshState(client.trust(), client.ask(ShowAdminLog())),
                connections: .current)
        }
    }

    struct Apply: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "apply",
            abstract: "Check a policy file and send it to every member. Requires the admin key.",
            discussion: "Connections that the new policy does not allow are cut at once.")

        @Argument(help: "The policy file, or - for standard input.")
        var file: String

        @OptionGroup var admin: AdminOptions

        func run() async throws {
            try await admin.run {
                try await $0.applyPolicy(path: file)
            }
        }
    }

    struct Explain: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "explain",
            abstract: "Show which rule allows a request, or which rule is missing.",
            discussion: "Exits with status 0 if the request is allowed, and 1 if it is denied.")

        @Argument(help: "The client: a machine, guest, group, network or IP address.")
        var from: String

        @Argument(help: "The destination: the same kinds, or internet.")
        var to: String

        @Argument(help: "The service, such as tcp/443, udp/5000-5100 or ping.")
        var service: String

        @OptionGroup var meshes: MeshOptions
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func validate() throws {
            guard [from, to, service].contains("") else { return }
            throw ValidationError(
                "an argument is empty; specify a client, a destination and a service")
        }

        func run() async throws {
            let result = try await node.client().ask(
                ExplainAccess(from: from, to: to, service: service))
            try output.show(result, isProse: true) {
                (["\(result.allowed ? "allowed" : "denied"): \(result.text)", result.fix])
                    .compactMap { $0?.printable }.joined(separator: "\n")
            }
            if !result.allowed { exitProgram(.operatingFailure) }
        }
    }

    struct Denials: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "denials", abstract: "List the traffic that this node recently denied.")

        @OptionGroup var targets: TargetOptions
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let fleet = try await targets.fleet(node)
            if let fleet, fleet.single == nil {
                return try output.show(
                    fleet: await fleet.map { try await $0.ask(ShowAccess()).denials }
                ) { results in
                    let text = FleetText.table(results, AccessDenialModel.header) { $0.map(\.row) }
                    return text.isEmpty
                        ? "no node has denied anything under the current policy" : text
                }
            }
            let access = try await (fleet?.single ?? node.client()).access()
            try output.show(access.denials) { access.denialTable }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract: "Remove the policy, which allows all traffic. Requires the admin key.",
            aliases: ["rm", "delete"])

        @OptionGroup var admin: AdminOptions

        func run() async throws {
            try await admin.run { try await $0.removePolicy() }
        }
    }

    struct Grant: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "grant",
            abstract:
                "Let a machine manage all others, use kubectl or fetch backups. Requires the admin key.",
            discussion:
                "read and write replace each other, kubectl and backup are granted separately, and none "
                + "removes all. To limit a grant to a group, use "
                + "the grants section of the policy instead.")

        @Argument(help: "The machine's hostname, DNS name, address or node ID.")
        var machine: String
        @Argument(help: "Any of read, write, kubectl and backup, or none.")
        var access: [String]
        @Flag(help: "Remove the kinds of access that you do not list.")
        var replace = false
        @OptionGroup var admin: AdminOptions

        func run() async throws {
            try await admin.run { try await $0.grant(access, to: machine, replaces: replace) }
        }
    }
}
