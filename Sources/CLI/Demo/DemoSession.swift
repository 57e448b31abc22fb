import ClusterModel
import Configuration
import Glibc
import MeshBase
import ProcessSupport

/// One run of the demo, from its options to the cleanup.
package struct DemoSession {
    private let nodes: Int
    private let cluster: DatastoreKind

    package init(nodes: Int, cluster: String) throws(CommandFailure) {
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
            throw CommandFailure.invalid(problems)
        }
        self.nodes = nodes
        self.cluster = cluster
    }

    /// Removes what earlier demos left behind, and returns the number of those demos.
    package static func removeAll() -> Int { DemoLab.removeLeftovers(alsoKept: true) }

    /// - Parameter keep: whether to leave the nodes running after a successful run.
    /// - Parameter present: prints the report or its summary, before the cleanup.
    package func run(keep: Bool, isSilent: Bool, present: (DemoReport, String) throws -> Void)
        async throws
    {
        Interruption.watch()
        DemoLab.removeLeftovers(alsoKept: false)
        var show = try DemoRunner(count: nodes, cluster: cluster, silent: isSilent)
        let success = await show.run()
        try present(show.report, show.summary)
        if keep, success {
            show.lab.keep()
            if !isSilent { print(await show.directions()) }
            return
        }
        if !success, !isSilent, Interruption.signal == nil { print(show.logs()) }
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

    /// Throws if this machine lacks something that the demo needs.
    package func checkMachine() throws(CommandFailure) {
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
