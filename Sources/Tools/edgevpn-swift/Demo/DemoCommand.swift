import ArgumentParser
import ClusterPlan
import Configuration
import Consensus
import Glibc
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import NetAddress
import ProcessSupport
import Storage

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

    @Option(name: .long, help: "Start this many nodes, from 1 to 32.")
    var nodes = 3

    @Option(name: .long, help: "Select the datastore to bootstrap: etcd or none.")
    var cluster = "etcd"

    @Flag(name: .long, help: "Leave the nodes running. Remove them later with --clean.")
    var keep = false

    @Flag(name: .long, help: "Remove what earlier demos left behind, then exit.")
    var clean = false

    @OptionGroup var output: OutputOptions

    func run() async throws {
        var problems: [ConfigError] = []
        if !(1...32).contains(nodes) {
            problems.append(
                ConfigError(
                    path: "--nodes", message: "\(nodes) is not between 1 and 32",
                    fix: "use 3, for example"))
        }
        let shown = [DatastoreKind.etcd, .none].first { $0.choice == cluster.lowercased() }
        if shown == nil {
            problems.append(
                ConfigError(
                    path: "--cluster", message: "the demo does not support \(cluster)",
                    fix: "use etcd or none"))
        }
        guard let cluster = shown, problems.isEmpty else {
            throw CommandFailure.mistakes(problems)
        }
        try checkMachine(cluster)
        if clean {
            let count = DemoLab.removeLeftovers(alsoKept: true)
            print("removed \(counted(count, "demo"))")
            return
        }
        Interruption.watch()
        DemoLab.removeLeftovers(alsoKept: false)
        var show = try DemoRunner(count: nodes, cluster: cluster, silent: output.json)
        let success = await show.run()
        try output.show(show.report) { show.summary }
        if keep, success {
            show.lab.keep()
            if !output.json { print(show.directions) }
            return
        }
        if !success, !output.json, Interruption.signal == nil { print(show.logs()) }
        show.lab.remove()
        if let signal = Interruption.signal {
            throw CommandFailure(
                code: .operatingFailure,
                description: "stopped by signal \(signal); everything was removed")
        }
        guard success else {
            throw CommandFailure.operating(
                "the demo failed", fix: "see the failed step above")
        }
    }

    private func checkMachine(_ cluster: DatastoreKind) throws(CommandFailure) {
        guard geteuid() == 0 else {
            throw .operating(
                "creating network namespaces requires root", fix: "run the demo as root")
        }
        for (tool, package) in [("ip", "iproute2")]
            + (cluster == .etcd
                ? [
                    ("etcd", "etcd-server"), ("etcdctl", "etcd-client"),
                ] : []) where !isInstalled(tool)
        {
            throw .operating("`\(tool)` is not installed", fix: "install the package \(package)")
        }
        guard access("/dev/net/tun", R_OK | W_OK) == 0 else {
            throw .operating(
                "/dev/net/tun is missing",
                fix: "run `modprobe tun`, or pass that device to the container")
        }
    }
}

/// Whether `tool` is in PATH.
func isInstalled(_ tool: String) -> Bool {
    let path = ProcessInput.current.environment["PATH"] ?? "/usr/sbin:/usr/bin:/sbin:/bin"
    return path.split(separator: ":").contains { access("\($0)/\(tool)", X_OK) == 0 }
}
