import ArgumentParser
import Daemon
import Operations
import ProcessSupport
import Storage

struct IdentityCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "id",
        abstract: "Print this machine's node ID, creating its identity if needed.")

    @Option(help: ArgumentHelp("Use this state directory.", valueName: "dir"))
    var stateDir: String?

    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let id: String
        do throws(StorageError) {
            let location = try StateLocation.find(chosen: stateDir)
            id = "\(try MachineIdentity.node(in: StateDirectory(location)))"
        } catch .locked {
            // A running node has locked the directory, so ask it for the ID.
            id = try await node.ask(ShowStatus()).node.id
        } catch {
            throw CommandFailure.operating("\(error)", fix: error.fix)
        }
        try output.show(["id": id]) { id }
    }
}
