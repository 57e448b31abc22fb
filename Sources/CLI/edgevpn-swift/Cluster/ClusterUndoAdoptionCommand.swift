import Administration
import ArgumentParser
import Glibc
import Installer
import ProcessSupport

extension ClusterCommand {
    struct UndoAdoption: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "undo-adoption",
            abstract:
                "Return this machine to the K3s data that it had before `cluster adopt` (experimental).",
            discussion: """
                Run this as root on every machine of the cluster. It stops K3s and its pods, puts \
                the previous data back, and starts the previous K3s service. It deletes no data. \
                If it is interrupted, run it again.
                """)

        @OptionGroup var plan: DryRunOptions
        @Flag(help: "Do not ask for confirmation.")
        var yes = false
        @Option(help: ArgumentHelp("Use this state directory.", valueName: "dir"))
        var stateDir: String?
        @Option(
            name: .customLong("k3s-data-dir"),
            help: ArgumentHelp(
                "Use this K3s data directory. (default: that of the installed node)",
                valueName: "dir"))
        var k3sDataDir: String?
        @Option(
            name: .customLong("k3s-config-dir"),
            help: ArgumentHelp(
                "Use this K3s configuration directory. (default: that of the installed node)",
                valueName: "dir"))
        var k3sConfigDir: String?

        func run() throws {
            guard geteuid() == 0 else {
                throw CommandFailure.operating("this command requires root", fix: "run it as root")
            }
            let undo = try AdoptionUndo(
                root: "", stateDirectory: stateDir,
                k3sData: k3sDataDir, k3sConfiguration: k3sConfigDir)
            let lines = undo.plan.map { "  " + $0 }
            guard !plan.dryRun else { return writeLine(AdminOutcome(notes: lines).text) }
            try Prompt(isAssumed: yes).approve(
                lines, risks: [], question: "Go back to the previous K3s on this machine?")
            for line in try undo.perform() { writeLine(line) }
        }
    }
}
