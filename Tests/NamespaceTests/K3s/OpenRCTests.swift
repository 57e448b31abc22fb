import Foundation
import Prerequisites
import Testing

/// K3s as a service of a real OpenRC, which runs in its own mount namespace and is not PID 1:
///
///     n1   172.31.78.1 on eth0, OpenRC overlaid on /usr/lib and /usr/sbin, private /etc and /run
@Suite("OpenRC", .serialized, .needsLab) struct OpenRCTests {
    @Test("K3s bootstraps as an OpenRC service and starts only when the gate allows it")
    func k3sRunsAsGatedOpenRCService() async throws {
        try await withClusterLab(
            count: 1, policy: ["--nodes", "1", "--genesis", "single"], kind: .k3s
        ) { cluster in
            let machine = try OpenRCMachine(node: cluster.nodes[0])
            try await machine.boot()
            let node = machine.node
            // The API responds before the datastore's thread has written the gate.
            try await eventually("the node has installed the gate", within: .seconds(60)) {
                guard try await node.status() != nil else { return false }
                return try await machine.rc("cat /etc/conf.d/k3s").contains("gate-k3s")
            }
            // Starting the service early blocks at the gate, so K3s does not run.
            try await machine.rc("rc-service k3s start || true")
            try await eventually("the gate rejects the start") {
                try await machine.log().contains("has not been assigned a role")
            }
            #expect(node.k3s() == nil)

            let order = try await node.ask(["cluster", "init"])
            #expect(order.status == 0, "\(order.output)")
            try await cluster.settle([node], servers: 1, agents: 0, within: .seconds(120))
            #expect(try await machine.rc("rc-service k3s status").contains("started"))
            #expect(try await machine.rc("ls /etc/runlevels/default").contains("k3s"))
            let settings = try await machine.rc("cat /etc/conf.d/k3s")
            #expect(settings.hasPrefix("K3S_OPTS=mine\n"), "\(settings)")
            let process = try #require(node.k3s())

            // supervise-daemon brings it back after a crash.
            kill(process, SIGKILL)
            try await eventually("K3s runs again", within: .seconds(60)) {
                node.k3s().map { $0 != process } ?? false
            }
            try await cluster.settle([node], servers: 1, agents: 0, within: .seconds(60))
            try await node.waitForK3sAPI()

            // Without its data, the gate rejects every restart.
            node.daemon?.send(SIGTERM)
            try await node.daemon?.end(within: waitLimit)
            #expect(node.k3s() != nil, "a member outlives the node")
            let last = try #require(node.k3s())
            try FileManager.default.moveItem(atPath: node.k3sData, toPath: "\(node.k3sData).lost")
            kill(last, SIGKILL)
            try await eventually("OpenRC tried", within: .seconds(60)) {
                try await machine.log().contains("the datastore's data is missing")
            }
            #expect(node.k3s() == nil)
        }
    }

    @Test("The gate survives losing /etc/conf.d, as on a Kairos reboot, until uninstall")
    func gateWithoutConfD() async throws {
        try await withClusterLab(
            count: 1, policy: ["--nodes", "1", "--genesis", "single"], kind: .k3s
        ) { cluster in
            let machine = try OpenRCMachine(node: cluster.nodes[0])
            let node = machine.node
            try await machine.boot()
            try await eventually("the node has installed the gate", within: .seconds(60)) {
                try await machine.rc("cat /etc/conf.d/k3s-agent").contains("gate-k3s-agent")
            }
            let both = try await machine.rc(
                ". /etc/conf.d/k3s; . /etc/rancher/k3s/k3s.env; eval echo $supervise_daemon_args")
            #expect(both.split(whereSeparator: \.isWhitespace) == ["\(node.files)/gate-k3s"])

            try await machine.rc("mv /etc/conf.d/k3s /etc/conf.d/lost; rc-service k3s start")
            try await eventually("the gate rejects the start") {
                try await machine.log().contains("has not been assigned a role")
            }
            #expect(node.k3s() == nil)

            try await machine.uninstall()
            #expect(try await machine.rc("grep -rl gate /etc/conf.d /etc/rancher").isEmpty)
            #expect(try await machine.rc("cat /etc/rancher/k3s/k3s.env").contains("proxy:3128"))
        }
    }

    @Test("A machine whose installer wrote only k3s-agent runs as a server, until uninstall")
    func serviceOfTheOtherRole() async throws {
        try await withClusterLab(
            count: 1, policy: ["--nodes", "1", "--genesis", "single"], kind: .k3s
        ) { cluster in
            let machine = try OpenRCMachine(node: cluster.nodes[0], unit: "k3s-agent")
            let node = machine.node
            try await machine.boot(initSystem: "auto")
            try await eventually("the node responds", within: .seconds(60)) {
                try await node.status() != nil
            }
            try await machine.rc("rc-update add k3s-agent default")
            let starts = "\(node.directory)/first-start"
            try await machine.rc(
                "echo '[ -n \"$RC_SVCNAME\" ] || echo child >\(starts)' >>/etc/rancher/k3s/k3s.env")
            #expect(try await node.ask(["cluster", "init"]).status == 0)
            try await eventually("only the server is enabled", within: .seconds(120)) {
                try await machine.rc("ls /etc/runlevels/default").split(separator: "\n") == ["k3s"]
            }
            try await cluster.settle([node], servers: 1, agents: 0, within: .seconds(60))
            #expect(try await machine.rc("rc-service k3s status").contains("started"))
            #expect(node.text(of: starts) == "child\n", "the founder's first start reads k3s.env")
            let environment = Lab.contents(of: "/proc/\(try #require(node.k3s()))/environ") ?? ""
            #expect(environment.contains("HTTPS_PROXY=http://proxy:3128"))

            try await machine.uninstall()
            let left = try await machine.rc("find /etc/init.d /etc/runlevels -name 'k3s*'")
            #expect(left.split(separator: "\n") == ["/etc/init.d/k3s-agent"])
            try await eventually("K3s has stopped") { node.k3s() == nil }
        }
    }
}

/// A machine that looks to its services as if OpenRC had booted it.
private struct OpenRCMachine {
    let node: ClusterNode
    private let directory: String

    /// - Parameter unit: the one service that the K3s installer wrote.
    init(node: ClusterNode, unit: String = "k3s") throws {
        self.node = node
        directory = "\(node.directory)/openrc"
        let packages = "/opt/edgevpn-test-packages"
        guard FileManager.default.fileExists(atPath: "\(packages)/openrc/sbin/rc-service") else {
            throw LabFailure("openrc is missing: .scripts/packages tests unpacks it")
        }
        let libraries = ["openrc/lib", "librc1/lib", "libeinfo1/lib"].map { "\(packages)/\($0)" }
        let folders =
            "daemons exclusive failed hotplugged inactive init.d options prefix scheduled "
            + "snapshot started starting stopping tmp wasinactive"
        for name in ["etc", "work"] {
            try FileManager.default.createDirectory(
                atPath: "\(directory)/\(name)", withIntermediateDirectories: true)
        }
        let script = """
            set -e
            mount --make-rprivate /
            mount -t overlay overlay -o lowerdir=\(libraries.joined(separator: ":")):/usr/lib /usr/lib
            mount -t overlay overlay -o lowerdir=\(packages)/openrc/sbin:/usr/sbin /usr/sbin
            mount -t overlay overlay \
            -o lowerdir=/etc,upperdir=\(directory)/etc,workdir=\(directory)/work /etc
            mount -t tmpfs tmpfs /run
            mount -t tmpfs tmpfs /etc/init.d
            for name in \(folders); do mkdir -p /run/openrc/$name; done
            touch /run/openrc/softlevel /etc/insserv.conf
            mount -t tmpfs tmpfs /var/log
            mkdir -p /etc/conf.d /etc/runlevels/default /etc/rancher/k3s
            echo "HTTPS_PROXY='http://proxy:3128'" >/etc/rancher/k3s/\(unit).env
            echo K3S_OPTS=mine >/etc/conf.d/k3s
            cp \(directory)/service /etc/init.d/\(unit)
            chmod 755 /etc/init.d/\(unit)
            exec "$@"

            """
        // As K3s' installer writes it.
        let service = """
            #!/sbin/openrc-run
            supervisor=supervise-daemon
            name=\(unit)
            command="\(standInK3s)"
            command_args="\(unit == "k3s" ? "server" : "agent") --config \(node.k3sConfiguration)/config.yaml"
            output_log=\(directory)/k3s.log
            error_log=\(directory)/k3s.log
            pidfile="/run/\(unit).pid"
            respawn_delay=1
            respawn_max=0
            set -a
            [ ! -f /etc/rancher/k3s/\(unit).env ] || . /etc/rancher/k3s/\(unit).env
            set +a

            """
        try script.write(toFile: "\(directory)/boot", atomically: true, encoding: .utf8)
        try service.write(toFile: "\(directory)/service", atomically: true, encoding: .utf8)
    }

    func boot(initSystem: String = "openrc") async throws {
        try node.start(
            ["--init", initSystem], wrapper: ["unshare", "-m", "sh", "\(directory)/boot"])
    }

    /// Runs the package's uninstall step, with the host directories that it touches hidden.
    func uninstall() async throws {
        // A real uninstall stops the node first, or it could restart K3s. This one holds the mounts.
        try await rc("kill -STOP \(try #require(node.daemon).identifier)")
        try await rc(
            "mount -t tmpfs tmpfs /var/lib; [ ! -d /system ] || mount -t tmpfs tmpfs /system; "
                + "\(try Lab.binary()) uninstall --as-package")
    }

    func log() async throws -> String { Lab.contents(of: "\(directory)/k3s.log") ?? "" }

    /// Runs a command in the daemon's mount namespace.
    @discardableResult
    func rc(_ command: String) async throws -> String {
        let process = try #require(node.daemon).identifier
        return try await node.host.attempt([
            "nsenter", "-t", "\(process)", "-m", "sh", "-c", command,
        ]).output
    }
}
