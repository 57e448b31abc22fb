import Administration
import ArgumentParser
import Configuration
import Daemon
import ProcessSupport
import SavedMeshes

struct MeshCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mesh", abstract: "Manage many meshes from one laptop, without root (beta).",
        discussion: """
            Save each mesh once. A command with --mesh then connects for as long as it runs.

              edgevpn-swift mesh add shop17 --token-file token
              edgevpn-swift doctor --mesh all
              edgevpn-swift mesh exec shop17 -- kubectl get nodes

            Exit status 4 means that a mesh is unreachable.
            """,
        subcommands: [Add.self, List.self, Remove.self, Exec.self, RunNode.self, Connect.self])

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Save a mesh, and join it as a visitor (beta).",
            discussion:
                "With the admin key, the command also grants this machine write and kubectl access. "
                + "If it cannot finish, run it again.")

        @Argument(help: "Your name for the mesh.")
        var name: String
        @Option(
            help: ArgumentHelp("Read the token or invitation from this file.", valueName: "file"))
        var tokenFile: String?
        @Option(.hostname) var hostname: Setting?
        @Option(.peer) var peer: [Setting] = []
        @Flag(help: "Do not ask for confirmation.")
        var yes: Bool = false
        @OptionGroup var key: AdminKeyOptions
        @OptionGroup var visit: VisitOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let store = try MeshStore()
            guard let file = tokenFile ?? (try? store.named(name))?.tokenFile else {
                throw CommandFailure.usageError(
                    "--token-file", "no token is specified",
                    fix: "pass a file with the mesh's token or an invitation")
            }
            let mesh = try store.add(
                name, token: tokenText(inFile: file, path: "--token-file"), options: passedSettings)
            let step = "mesh add \(name)"
            try mesh.update { $0.approve(step) }
            do {
                let first = try FirstVisit(
                    to: mesh, keyFile: key.adminKey, prompt: Prompt(isAssumed: yes))
                let result = try await first.run(timeout: visit.timeout)
                try mesh.update { $0.finish(step) }
                try output.show(MeshListing(mesh)) { "saved and joined \(name)\n\(result)" }
            } catch {
                printError("note: \(name) is saved; to finish, run `edgevpn-swift \(step)`")
                throw error
            }
        }
    }

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the saved meshes and their outstanding changes (beta).")

        @OptionGroup var output: OutputOptions

        func run() throws {
            let listings = try MeshStore().all.map(MeshListing.init)
            try output.show(listings) { MeshListing.text(listings) }
        }
    }

    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract: "Delete saved meshes, with this machine's identity in them (beta).",
            discussion: "The admin keys stay. The meshes list this machine until you `forget` it.",
            aliases: ["rm", "delete"])

        @Argument(help: "A name, a list separated by commas, a pattern, or all.")
        var meshes: String
        @Option(
            help: ArgumentHelp(
                "Keep the meshes, and only drop this change, as `mesh list` shows it.",
                valueName: "command"))
        var outstanding: String?
        @Flag(help: "Do not ask for confirmation.")
        var yes: Bool = false
        @OptionGroup var output: OutputOptions

        func run() throws {
            let store = try MeshStore()
            let selected = try store.select(meshes)
            if let outstanding { return try drop(outstanding, in: selected) }
            let listings = selected.map(MeshListing.init)
            try Prompt(isAssumed: yes).approve(
                [MeshListing.text(listings)], risks: [],
                question: "Delete this machine's token and identity for these meshes?")
            for mesh in selected { try store.remove(mesh) }
            try output.show(listings) { "removed \(selected.map(\.name).joined(separator: ", "))" }
        }

        private func drop(_ command: String, in meshes: [SavedMesh]) throws {
            let affected = meshes.filter {
                (try? $0.record())?.isOutstanding(command) == true
            }
            guard !affected.isEmpty else {
                throw CommandFailure.usageError(
                    "--outstanding", "no such change is outstanding",
                    fix: "run `edgevpn-swift mesh list`")
            }
            for mesh in affected { try mesh.update { $0.finish(command) } }
            try output.show(affected.map(MeshListing.init)) {
                "dropped the change for \(affected.map(\.name).joined(separator: ", "))"
            }
        }
    }

    struct Exec: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "exec",
            abstract: "Run kubectl, Helm, curl, ssh or a shell in a saved mesh (beta).",
            discussion:
                "The program gets a kubeconfig, and a proxy that only your user can use. The command "
                + "exits with the program's status.")

        @Argument(help: "The saved mesh.")
        var name: String
        @OptionGroup var visit: VisitOptions
        @Argument(parsing: .postTerminator, help: "The program and its arguments.")
        var command: [String] = []

        func run() async throws {
            let mesh = try MeshStore().named(name)
            let program = try MeshProgram(command, in: mesh)
            try await Visit.run(mesh, timeout: visit.timeout, program.run).reproduce()
        }
    }

    struct RunNode: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "node", abstract: "Run the node of a visit.", shouldDisplay: false)

        @Argument(help: "The saved mesh.") var name: String

        func run() async throws { try await VisitingNode.run(in: MeshStore().named(name)) }
    }

    struct Connect: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "connect", abstract: "Connect ssh to a member.", shouldDisplay: false)

        @Argument(help: "The proxy's address.") var proxy: String
        @Argument(help: "The member.") var host: String
        @Argument(help: "Its TCP port.") var port: UInt16

        func run() throws { try ProxyPipe.run(proxy: proxy, host: host, port: port) }
    }
}
