import ClusterHost
import ClusterModel
import Glibc
import MeshBase
import Prerequisites
import Testing

@Suite("Findings about the datastore's host", .serialized, .needsDatastorePrograms)
struct HostFindingTests {
    private let machine = K3sDriverTests.Machine()

    private var codes: [String] { machine.daemon.problems.map(\.code) }

    private func bootstrap() throws {
        guard case .founded(let cluster, _) = machine.found() else {
            throw HostFailure("the bootstrap failed")
        }
        machine.daemon.execute(.release(cluster))
    }

    private func isHealthy() -> Bool {
        if case .observed(let seen) = machine.ask(.probe()) { seen.isHealthy } else { false }
    }

    @Test(
        "A step that fails has its own finding until it succeeds, and the datastore stays healthy")
    func failedStepsAreSeparate() throws {
        try bootstrap()
        #expect(isHealthy() && codes == [])
        machine.put(
            "nodes",
            """
            n1-111111 5d9ab0aa-7e2f-4b4c-9c56-0123456789ab 10.1.0.1 true True True <none> 10.42.0.0/24
            n2-222222 6d9ab0aa-7e2f-4b4c-9c56-0123456789ab 10.1.0.2 true True True <none> <none>

            """)
        let draft = "cluster/\(PodNetworkFile.name).new"
        machine.put(draft + "/obstacle")
        machine.put("etc/config.server.yaml")
        machine.put("etc/config.yaml.d/80-edgevpn-role.yaml.new/obstacle")
        #expect(isHealthy())
        #expect(codes == ["datastore-config-outdated", "pod-network-failed"])
        #expect(machine.daemon.problems.last?.text.contains(draft) == true)
        #expect(machine.text("cluster/record").contains("10.1.0.2"), "later steps still run")

        run(["/bin/rm", "-r", machine.scratch.path + "/" + draft])
        #expect(isHealthy() && codes == ["datastore-config-outdated"])
    }

    @Test("An operator's pause blocks every start, outlasts a canceled restore, and is a finding")
    func operatorPause() throws {
        #expect(throws: HostFailure.self) { try machine.daemon.pause(.requested) }
        try bootstrap()
        #expect(isHealthy())
        try machine.daemon.pause(.requested)
        try machine.daemon.pause(DatastorePause(.held, reason: "n2 restores"))
        machine.daemon.resume(.held)
        _ = machine.box.takeAll()
        let (reason, path) = (DatastorePause.requested.reason, machine.scratch.path)
        #expect(machine.ask(.restartExisting()) == .paused(.requested, reason: reason))
        let k3s = K3sSettings(
            dataDirectory: path + "/data", configDirectory: path + "/etc", interface: "")
        let verdict = UnitGate.verdict(directory: path + "/cluster", k3s: k3s, role: .server)
        #expect(verdict == .refused(reason) && codes == ["datastore-paused"])

        machine.daemon.resume(.requested)
        _ = machine.ask(.restartExisting())
        #expect(isHealthy() && codes == [])
    }

    @Test(
        "A missing cgroup controller is reported for both versions",
        arguments: [
            ("sys/fs/cgroup/cgroup.controllers", "cpuset cpu io pids\n", ["memory"]),
            ("sys/fs/cgroup/cgroup.controllers", "cpuset cpu io memory pids\n", []),
            ("proc/self/cgroup", "2:cpu,cpuacct:/memory\n1:name=systemd:/\n0::/\n", ["memory"]),
            ("proc/self/cgroup", "3:memory:/\n2:cpu,cpuacct:/\n", []),
            ("proc/self/cgroup", "0::/\n", []),
        ])
    func missingCgroups(file: String, text: String, missing: [String]) {
        machine.put(file, text)
        let listed = Cgroups(root: machine.scratch.path).problem?.text.split(separator: ": ").last
        #expect(listed.map { [String($0)] } ?? [] == missing)
    }

    @Test("The fix for a Raspberry Pi extends the first line of its kernel command line")
    func cgroupFix() throws {
        machine.put("sys/fs/cgroup/cgroup.controllers", "cpuset cpu\n")
        machine.put("boot/cmdline.txt", "This file has moved.\n")
        machine.put("boot/firmware/cmdline.txt", "rootwait\r\n")
        let remedy = Cgroups(root: machine.scratch.path).problem?.remedy
        guard case .shell(let line, _) = remedy?.steps.first?.action else {
            throw HostFailure("the fix is not a command")
        }
        machine.put("fix", line)
        run(["/bin/sh", machine.scratch.path + "/fix"])
        #expect(
            machine.text("boot/firmware/cmdline.txt")
                == "rootwait cgroup_memory=1 cgroup_enable=memory\n")
    }

    @Test("Only the certificates that K3s renews can call for a restart", .needs("openssl"))
    func leftoverCertificates() throws {
        try bootstrap()
        #expect(isHealthy())
        let data = machine.scratch.path + "/data"
        let script = """
            cd \(data); mkdir agent
            new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a -keyout key"
            $new -days 5 | tee server/tls/client-kube-proxy.crt server/tls/oidc.crt >server/tls/client-k3s-controller.crt
            $new -days 200 >agent/client-kube-proxy.crt
            $new -days 300 >server/tls/client-admin.crt
            """
        #expect(run(["/bin/sh", "-ec", script]).status == 0)
        let k3s = K3sSettings(program: "/none", dataDirectory: data, interface: "")
        let access = DatastoreAccess(
            DatastoreServer(executor: machine.daemon, k3s: k3s, restore: nil))
        #expect(access.report()?.certificateFile == data + "/agent/client-kube-proxy.crt")
    }

    @Test("The readiness check after an upgrade reports why it fails")
    func readinessCause() async {
        let path = machine.scratch.path
        let k3s = K3sSettings(configDirectory: path + "/missing", interface: "")
        let restore = K3sRestore(k3s: k3s, directory: path + "/cluster")
        let access = DatastoreAccess(
            DatastoreServer(executor: machine.daemon, k3s: k3s, restore: restore))
        let result = await access.perform(.checkReady)
        #expect("\(result)".contains(k3s.adminKubeconfig))
    }

    @Test("A damaged record is reported as damaged, not as a missing role")
    func damagedRecord() throws {
        try bootstrap()
        #expect(isHealthy())
        machine.put("cluster/record", "version=1\n")
        let restore = K3sRestore(
            k3s: K3sSettings(interface: ""), directory: machine.scratch.path + "/cluster")
        let failure = #expect(throws: HostFailure.self) {
            try restore.check(snapshot: nil, allowsForeign: false)
        }
        #expect(failure?.description.contains("damaged") == true)
    }
}
