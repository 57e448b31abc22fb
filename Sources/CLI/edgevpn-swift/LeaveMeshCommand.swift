import ArgumentParser
import Daemon

struct LeaveMeshCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leave-mesh",
        abstract: "Prepare a stopped node to join another mesh.",
        discussion: """
            Stops this machine's datastore and renames its data, then moves the identity and the \
            mesh's state into a subdirectory of the state directory. Nothing is deleted, and your \
            options stay. If the cluster is to continue without this machine, run `cluster leave` \
            before you stop the node.
            """)

    @Option(
        help: ArgumentHelp(
            "Read the node's options from this file. (default: the installed file)",
            valueName: "file"))
    var config: String?

    @Option(help: ArgumentHelp("Use this state directory.", valueName: "dir"))
    var stateDir: String?

    func run() async throws {
        let loader = SettingsLoader(configFile: config, stateDirectory: stateDir)
        guard let backup = try await MeshDeparture.run(loader) else {
            return print("this machine is in no mesh; nothing changed")
        }
        print("moved the previous mesh's state to \(backup); start the node with the new token")
    }
}
