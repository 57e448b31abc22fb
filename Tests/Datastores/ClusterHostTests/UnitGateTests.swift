import ClusterHost
import ClusterModel
import Glibc
import MeshBase
import Testing

/// Whether a unit may start, for each state of the files on disk.
@Suite("Start gate")
struct UnitGateTests {
    private final class Machine {
        let scratch = ScratchDirectory()
        var cluster: String { scratch.path + "/cluster" }
        var server: String { scratch.path + "/k3s/server" }

        init(
            phase: String? = nil, caHash: String = String(repeating: "0", count: 64),
            settings: String? = nil
        ) {
            run(["/bin/mkdir", "-p", cluster, server + "/tls", scratch.path + "/etc/config.yaml.d"])
            if let settings { write(cluster + "/settings", settings) }
            let certified = settings.map { "\nsettings=\(K3sPlan.hash(ofSettings: $0))" } ?? ""
            write(server + "/tls/server-ca.crt", "authority\n")
            guard let phase else { return }
            write(
                cluster + "/record",
                """
                version=1
                phase=\(phase)
                generation=1
                authority=\(caHash)
                node=\(String(repeating: "1", count: 64))
                name=n1-111111
                address=10.1.0.1
                member=0
                endpoints=10.1.0.1\(certified)

                """)
        }

        /// Creates the WAL directory, which decides how K3s starts.
        func addData() { run(["/bin/mkdir", "-p", server + "/db/etcd/member/wal"]) }

        func give(boot: String? = nil, seconds: Int) {
            let id = run(["/bin/cat", "/proc/sys/kernel/random/boot_id"]).output.prefix(36)
            let deadline = Int(bootTime().nanoseconds) + seconds * 1_000_000_000
            write(cluster + "/permit", "\(boot ?? String(id)) \(deadline)\n")
        }

        func mayStart(_ role: DatastoreRole = .server) -> Bool {
            if case .allowed = verdict(role) { true } else { false }
        }

        func verdict(_ role: DatastoreRole = .server) -> UnitGate.Verdict {
            let k3s = K3sSettings(
                dataDirectory: scratch.path + "/k3s", configDirectory: scratch.path + "/etc",
                interface: "")
            return UnitGate.verdict(directory: cluster, k3s: k3s, role: role)
        }
    }

    private let rightHash: String = {
        let scratch = ScratchDirectory()
        run(["/bin/sh", "-c", "echo authority >\(scratch.path)/a"])
        return String(run(["/usr/bin/sha256sum", scratch.path + "/a"]).output.prefix(64))
    }()

    @Test("A gate from an earlier release allows a K3s that the mesh does not manage")
    func legacyGateAllowsUnmanagedK3s() {
        let (server, agent) = (Machine(), Machine())
        server.addData()
        #expect(server.mayStart())
        run(["/bin/mkdir", agent.scratch.path + "/k3s/agent"])
        write(agent.scratch.path + "/k3s/agent/kubelet.kubeconfig", "")
        #expect(agent.mayStart(.agent))
    }

    @Test(
        "An adopted K3s may start again once its previous data is back",
        arguments: [
            ("server/db/state.db", "", true),
            ("server/db/etcd/config", "listen-peer-urls: https://10.1.0.11:2380", true),
            ("server/db/etcd/config", "listen-peer-urls: https://10.1.0.1:2380", false),
            ("agent/etc/k3s-agent-load-balancer.json", #"["192.0.2.1:6443"]"#, true),
            ("agent/etc/k3s-agent-load-balancer.json", #"["10.1.0.1:6443"]"#, false),
        ])
    func previousDataIsForeign(file: String, text: String, isPrevious: Bool) throws {
        let machine = Machine(phase: "server")
        let data = machine.scratch.path + "/k3s/"
        if file.hasSuffix("config") { machine.addData() }
        try updateFile(data + file, Array(text.utf8))
        try updateFile(data + "agent/kubelet.kubeconfig", [])
        #expect(!machine.mayStart(), "this machine was never adopted")
        write(machine.cluster + ".node-name", "shop\n")
        #expect(machine.mayStart() == isPrevious)
        write(machine.scratch.path + "/etc/config.yaml.d/90-edgevpn.yaml", "")
        #expect(!machine.mayStart(), "the node has configured this K3s")
    }

    @Test("A machine without a valid record may not start K3s")
    func gateRequiresValidRecord() {
        let machine = Machine()
        #expect(!machine.mayStart())
        #expect(!machine.mayStart(.agent))
        // A server of this mesh that has lost its record.
        write(machine.scratch.path + "/etc/config.yaml.d/90-edgevpn.yaml", "")
        machine.addData()
        #expect(!machine.mayStart())
        write(machine.cluster + "/record", "nonsense\n")
        #expect(!machine.mayStart())
    }

    @Test("A member may start only with its data and without a tombstone")
    func memberNeedsDataToStart() {
        let machine = Machine(phase: "server", caHash: rightHash)
        #expect(!machine.mayStart(), "a start without data founds a new cluster")
        machine.addData()
        #expect(machine.mayStart())
        #expect(!machine.mayStart(.agent))
        write(machine.server + "/db/etcd/tombstone", "")
        #expect(!machine.mayStart(), "it was removed")
    }

    @Test("A server with a CA other than the certified one may not start")
    func gateRejectsUncertifiedCA() {
        let machine = Machine(phase: "server", caHash: String(repeating: "0", count: 64))
        machine.addData()
        #expect(!machine.mayStart())
    }

    /// Otherwise, editing a shared setting would silently make this server differ from the others
    /// at its next start.
    @Test("A server may start only with the certified settings")
    func gateRequiresCertifiedSettings() {
        let certified = "cluster-cidr: 10.52.0.0/16\n"
        let machine = Machine(phase: "server", caHash: rightHash, settings: certified)
        machine.addData()
        #expect(machine.mayStart())
        // The drop-in overrides the main file, and the later file has the same value.
        let main = machine.scratch.path + "/etc/config.yaml"
        let late = machine.scratch.path + "/etc/config.yaml.d/95-late.yaml"
        write(main, "cluster-cidr: 10.99.0.0/16\nnode-label: [a=b]\n")
        write(late, "cluster-cidr: '10.52.0.0/16'\n")
        #expect(machine.mayStart())
        write(late, "cluster-cidr: 10.98.0.0/16\n")
        guard case .refused(let reason) = machine.verdict() else {
            Issue.record("a later file changed what all servers share")
            return
        }
        #expect(
            reason.contains("`cluster-cidr`") && reason.contains("certified settings"), "\(reason)")
        write(late, "")
        #expect(machine.mayStart())
        // A setting that the founder left at K3s' default must keep that default.
        write(main, "flannel-backend: host-gw\n")
        #expect(!machine.mayStart())
        write(main, "")
        // A file after the drop-in may switch the flannel backend to host-gw, but to nothing else.
        write(late, "flannel-backend: none\n")
        #expect(!machine.mayStart())
        write(late, "flannel-backend: host-gw\n")
        #expect(machine.mayStart())
        write(machine.cluster + "/settings", "cluster-cidr: 10.53.0.0/16\n")
        #expect(!machine.mayStart(), "the settings on this machine are not the certified ones")

        // A record from an older release has no certified settings.
        let older = Machine(phase: "server", caHash: rightHash)
        older.addData()
        write(older.scratch.path + "/etc/config.yaml", "flannel-backend: host-gw\n")
        #expect(older.mayStart())
    }

    @Test("A server keeps a setting that an earlier release did not certify, but cannot add one")
    func uncertifiedSettingSurvivesUpgrade() {
        let machine = Machine(
            phase: "server", caHash: rightHash, settings: "flannel-backend: host-gw\n")
        machine.addData()
        let main = machine.scratch.path + "/etc/config.yaml"
        for (text, mayStart) in [
            ("cluster-domain: a\n", false), ("  cluster-domain: a\n", true), ("a: [", false),
            ("", true), ("  cluster-domain: a\n", false),
        ] {
            write(main, text)
            #expect(machine.mayStart() == mayStart, "\(text)")
        }
    }

    @Test("A founder may start only with a valid permit")
    func founderNeedsValidPermit() {
        let machine = Machine(phase: "founding")
        machine.addData()
        #expect(!machine.mayStart())
        machine.give(seconds: 300)
        #expect(machine.mayStart())
        machine.give(seconds: -1)
        #expect(!machine.mayStart(), "the deadline has passed")
        machine.give(boot: "another-boot", seconds: 300)
        #expect(!machine.mayStart(), "instants of another boot mean nothing")
    }

    @Test("A joining server needs a permit, and an agent may start only as an agent")
    func joiningServerNeedsPermit() {
        let machine = Machine(phase: "joining", caHash: rightHash)
        #expect(!machine.mayStart())
        machine.give(seconds: 150)
        #expect(machine.mayStart())
        let agent = Machine(phase: "agent", caHash: rightHash)
        #expect(agent.mayStart(.agent))
        #expect(!agent.mayStart())
    }
}
