import ArgumentParser
import Demo
import ProcessSupport

struct DemoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "demo",
        abstract: "Run a temporary mesh and etcd cluster on this machine.",
        discussion: """
            Starts real nodes with a new token, each in its own network namespace, and checks \
            that they discover each other, get addresses, resolve hostnames, bootstrap one \
            cluster and carry traffic. No traffic leaves the machine, and everything is removed \
            afterward. Requires root. Exits with status 0 only if every step passes.
            """)

    @Option(help: "Start this many nodes, from 1 to 32.")
    var nodes = 3

    @Option(help: "Select the datastore to bootstrap: etcd or none.")
    var cluster = "etcd"

    @Flag(
        help:
            "Leave the nodes running, and print the URL of the web page. Remove them later with --clean."
    )
    var keep = false

    @Flag(help: "Remove what earlier demos left behind, then exit.")
    var clean = false

    @OptionGroup var output: OutputOptions

    func run() async throws {
        let demo = try DemoSession(nodes: nodes, cluster: cluster)
        try demo.checkMachine()
        guard !clean else { return print("removed \(counted(DemoSession.removeAll(), "demo"))") }
        try await demo.run(keep: keep, isSilent: output.json) { report, summary in
            try output.show(report) { summary }
        }
    }

}
