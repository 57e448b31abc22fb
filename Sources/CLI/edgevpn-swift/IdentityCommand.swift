import ArgumentParser
import Configuration
import Daemon
import HTTPAPI
import Operations
import ProcessSupport
import Storage

struct IdentityCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "id",
        abstract: "Print this machine's node ID, creating its identity if needed.",
        discussion: "With --api, the command prints the ID of that node, and creates nothing.")

    @Option(help: ArgumentHelp("Use this state directory.", valueName: "dir"))
    var stateDir: String?

    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let id = try await findID()
        try output.show(["id": id]) { id }
    }

    private func findID() async throws -> String {
        // --state-dir overrides EDGEVPN_API, and is also used if the node is stopped.
        if stateDir == nil ? node.isExplicit : node.api != nil {
            do {
                return try await node.ask(ShowStatus()).node.id
            } catch APIClientError.unreachable where stateDir != nil {}
        }
        let loader = SettingsLoader(configFile: nil, stateDirectory: stateDir)
        do throws(StorageError) {
            let chosen = stateDir ?? loader.uncheckedSettings[.stateDirectory]?.last
            return
                "\(try MachineIdentity.node(in: StateDirectory(StateLocation.find(chosen: chosen))))"
        } catch .locked {
            return try await askRunningNode(loader)
        } catch {
            throw CommandFailure.operating("\(error)", fix: error.fix)
        }
    }

    /// Queries the node that has locked the state directory.
    private func askRunningNode(_ loader: SettingsLoader) async throws -> String {
        var node = node
        if !node.isExplicit { node.api = loader.apiAddress.map { "\($0)" } }
        if stateDir?.hasPrefix("/") == true, let config = try? await node.ask(ShowConfig()),
            !loader.sharesStateDirectory(with: config)
        {
            throw CommandFailure.operating(
                "the node that responds does not use this state directory",
                fix: "pass the address of the directory's node with --api")
        }
        return try await node.ask(ShowStatus()).node.id
    }
}
