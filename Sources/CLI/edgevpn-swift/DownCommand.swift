import ArgumentParser
import ProcessSupport

/// Users of other VPNs type this. It fails, so that no script assumes that the node has stopped.
struct DownCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "down", abstract: "Print how to stop the node on this machine.",
        shouldDisplay: false)

    func run() throws {
        let foreground =
            "to stop a node that you started with `up`, press Ctrl-C or send it SIGTERM"
        let service = ServiceCommands.current.stop.map {
            "to stop the service, run `\($0)` as root; "
        }
        throw CommandFailure.usageError(
            "down", "this command stops nothing", fix: (service ?? "") + foreground)
    }
}
