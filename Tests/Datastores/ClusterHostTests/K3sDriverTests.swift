import ClusterHost
import ClusterModel
import Glibc
import MeshBase
import NetAddress
import Prerequisites
import Testing

/// The K3s driver, with a shell script that simulates K3s' files and output, and a fake API.
@Suite("K3s driver", .serialized, .needsDatastorePrograms) struct K3sDriverTests {
    final class Machine {
        let scratch = ScratchDirectory()
        let box = ReportBox()
        private let api: FakeAPI
        let daemon: ClusterExecutor
        private let identity = HostIdentity(
            name: "n1-111111", node: NodeID(Bytes32(word0: 1, word1: 1, word2: 1, word3: 1)),
            ipv4: .v4(10 << 24 | 1 << 16 | 1), ipv6: .v6(0xFD00 << 48, 1),
            dnsName: "n1.mesh.internal")

        init(environment: [String: String] = [:]) {
            write(
                scratch.path + "/k3s",
                """
                #!/bin/sh
                cd \(scratch.path)
                echo "$*" >>calls
                case "$*" in
                server*)
                    [ ! -e crash ] || { cat crash >&2; exit 2; }
                    env >environment
                    cat /proc/$PPID/environ /proc/$PPID/cmdline >supervisor
                    echo $$ >>started
                    mkdir -p data/server/tls data/server/db/etcd/member/wal
                    echo authority >data/server/tls/server-ca.crt
                    hash=$(sha256sum data/server/tls/server-ca.crt | cut -c 1-64)
                    echo "K10$hash::server:s" >data/server/token
                    exec sleep 600
                    ;;
                agent*) exec sleep 600 ;;
                *) exit 1 ;;
                esac

                """)
            run(["/bin/chmod", "755", scratch.path + "/k3s"])
            write(
                scratch.path + "/nodes",
                "n1-111111 5d9ab0aa-7e2f-4b4c-9c56-0123456789ab 10.1.0.1 true True True <none> <none>\n"
            )
            api = FakeAPI(in: scratch.path)
            api.writeKubeconfig(scratch.path + "/etc/k3s.yaml")
            var settings = settings(scratch.path + "/cluster", key: 82)
            var k3s = K3sSettings(
                program: scratch.path + "/k3s", dataDirectory: scratch.path + "/data",
                configDirectory: scratch.path + "/etc", interface: "no-such-device")
            k3s.proxy = ProxyVariables(environment: environment)
            settings.runner = .k3s(k3s)
            settings.progressInterval = .zero
            settings.joinTimeout = .seconds(2)
            daemon = ClusterExecutor(settings: settings) { [box] in box.put($0) }
        }

        deinit {
            daemon.execute(.stop(reason: "the test ends"))
            daemon.shutDown()
        }

        func ask(_ command: HostCommand) -> HostReport? {
            daemon.execute(command)
            return box.next()
        }

        func admitAgent(
            to cluster: ClusterIdentity, replacing: Set<String> = []
        ) -> HostReport? {
            let joiner = HostIdentity(
                name: "n2-222222", node: testNode(2), ipv4: testAddress(2),
                ipv6: .v6(0xFD00 << 48, 2), dnsName: "n2.mesh.internal")
            var admission = Admission(
                nonce: Array(1...16), joiner: joiner, joinerKey: testKey(2).publicKey,
                request: Array("k3s/1".utf8), preference: .agent, serverLimit: 3, replaces: 0,
                cluster: cluster)
            admission.predecessors = replacing
            return ask(.admit(admission))
        }

        /// Writes a file under the scratch directory, creating its parent directories.
        func put(_ name: String, _ text: String = "") {
            let path = scratch.path + "/" + name
            run(["/usr/bin/install", "-D", "/dev/null", path])
            write(path, text)
        }

        func text(_ name: String) -> String { run(["/bin/cat", scratch.path + "/" + name]).output }

        func has(_ name: String) -> Bool { access(scratch.path + "/" + name, F_OK) == 0 }

        /// Bootstraps a cluster, stops it, and changes the phase in the record.
        func stopped(inPhase phase: String) -> Bool {
            guard case .founded = found() else { return false }
            daemon.execute(.stop(reason: "the test changes its record"))
            _ = ask(.inspect)
            run(["/bin/sed", "-i", "s/^phase=.*/phase=\(phase)/", scratch.path + "/cluster/record"])
            return true
        }

        func found() -> HostReport? {
            ask(.found(identity, generation: 1, deadline: bootTime() + .seconds(20)))
        }
    }

    /// K3s writes `server/agent-token` since mid-2022.
    @Test("A K3s that writes no agent token file can bootstrap")
    func bootstrapsWithoutAgentTokenFile() {
        let machine = Machine()
        let report = machine.found()
        guard case .founded = report else {
            Issue.record("\(String(describing: report))")
            return
        }
    }

    @Test("Settings that a grant cannot carry block the bootstrap until they are corrected")
    func unencodableSettingsBlockBootstrap() {
        let machine = Machine()
        run(["/bin/mkdir", "-p", machine.scratch.path + "/etc"])
        write(machine.scratch.path + "/etc/config.yaml", "cluster-domain: bücher.local\n")
        #expect("\(String(describing: machine.found()))".contains("printable ASCII"))
        write(machine.scratch.path + "/etc/config.yaml", "cluster-domain: books.local\n")
        let report = machine.found()
        guard case .founded = report else {
            Issue.record("\(String(describing: report))")
            return
        }
    }

    @Test("An invalid drop-in blocks the bootstrap before K3s is configured")
    func invalidFileBlocksBootstrap() {
        let machine = Machine()
        machine.put("etc/config.yaml.d/a.yaml/ignored")
        machine.put("etc/config.yaml.d/b.YML", "disable: [traefik\n")
        #expect("\(String(describing: machine.found()))".contains("b.YML:1: "))
        #expect(!machine.has("etc/config.yaml.d/90-edgevpn.yaml") && !machine.has("started"))
    }

    @Test("A damaged token file postpones an agent's join without crashing the node")
    func damagedTokenFilePostponesJoin() {
        let machine = Machine()
        guard case .founded(let cluster, _) = machine.found() else {
            Issue.record("it did not found")
            return
        }
        machine.daemon.execute(.release(cluster))
        let file = machine.scratch.path + "/cluster/agent-token"
        run(["/bin/sh", "-c", "head -c 30000 /dev/zero | tr '\\0' '\\377' >\(file)"])
        let report = machine.admitAgent(to: cluster)
        #expect(report == .postponed(joiner: testNode(2), nonce: Array(1...16), .unhealthy))
    }

    /// K3s writes a tombstone when its member is removed, and keeps running.
    @Test("A server whose etcd member has a tombstone stops, and keeps its data without a proof")
    func removedServerStopsAndRejoins() throws {
        let machine = Machine()
        guard case .founded(let cluster, _) = machine.found() else {
            Issue.record("it did not found")
            return
        }
        machine.daemon.execute(.release(cluster))
        let healthy = machine.ask(.probe())
        guard case .observed = healthy else {
            Issue.record("\(String(describing: healthy))")
            return
        }
        write(machine.scratch.path + "/data/server/db/etcd/tombstone", "")
        #expect(
            machine.ask(.probe()) == .exited(reason: "this member was removed from the cluster"))
        // No other server confirms the removal, and K3s would discard the data for the tombstone.
        #expect(machine.ask(.restartExisting()) == .running(cluster, .server))
        #expect(access(machine.scratch.path + "/data/server/db/etcd/tombstone", F_OK) != 0)
        #expect(machine.ask(.setAside(generation: 1, .order("a test"))) == .dataSetAside)
        #expect(access(machine.scratch.path + "/data/server", F_OK) != 0)
    }

    /// A second grant may have deleted its token before first use.
    @Test(
        "An agent that never joined requests admission again after a failed start",
        arguments: [false, true])
    func failedAgentRetriesAdmission(hasJoined: Bool) {
        let machine = Machine()
        let path = machine.scratch.path
        guard case .founded(let cluster, _) = machine.found() else {
            Issue.record("it did not found")
            return
        }
        machine.daemon.execute(.stop(reason: "its record becomes that of an agent"))
        _ = machine.ask(.inspect)
        run(["/bin/sed", "-i", "s/^phase=.*/phase=agent/", path + "/cluster/record"])
        run(["/bin/mv", path + "/data/server", path + "/data/agent"])
        if hasJoined { write(path + "/data/agent/kubelet.kubeconfig", "") }
        write(path + "/nodes", "")
        _ = machine.ask(.restartExisting())
        #expect(machine.ask(.inspect) == .inspected(hasJoined ? .agent(cluster) : .none))
    }

    @Test(
        "The operator's files stay when cluster data is moved aside, even after a crash",
        arguments: [false, true])
    func archivingKeepsOperatorFiles(afterCrash: Bool) {
        let machine = Machine()
        let kept = [
            "agent/images/airgap.tar", "agent/etc/containerd/config.toml.tmpl",
            "agent/etc/containerd/config-v3.toml.tmpl",
            "agent/etc/containerd/config-v3.toml.d/a.toml",
            "agent/etc/containerd/certs.d/registry/ca.crt", "agent/etc/kubelet.conf.d/50-own.conf",
            "agent/pod-manifests/own.yaml", "server/manifests/own.yaml", "server/audit.yaml",
            "server/static/charts/own.tgz", "storage/pvc-1/file",
        ]
        let moved = [
            ("agent", "kubelet.kubeconfig"), ("agent", "client-kubelet.key"),
            ("agent", "server-ca.crt"), ("agent", "etc/k3s-agent-load-balancer.json"),
            ("server", "db/etcd/member/wal/0.wal"), ("server", "tls/server-ca.key"),
            ("server", "cred/passwd"), ("server", "token"),
        ]
        for name in kept + moved.map({ $0 + "/" + $1 }) { machine.put("data/" + name, name) }
        machine.put("data/agent/images/.cache.json", "{\"airgap.tar\":{}}")
        machine.put("etc/config.yaml.d/90-edgevpn.yaml")
        machine.put("etc/k3s.yaml")
        let data = machine.scratch.path + "/data"
        if afterCrash { run(["/bin/mv", data + "/agent", data + "/agent.fencing"]) }

        #expect(machine.ask(.setAside(generation: 1, .order("a test"))) == .dataSetAside)
        for name in kept { #expect(machine.text("data/" + name) == name) }
        for (directory, name) in moved {
            #expect(!machine.has("data/\(directory)/\(name)"))
            #expect(machine.has("data/\(directory).fenced-g1/\(name)"), "\(name)")
        }
        #expect(machine.text("data/agent/images/.cache.json") == "", "K3s must import them again")
        #expect(!machine.has("etc/k3s.yaml"), "the admin kubeconfig must not outlive the server")
        #expect(machine.ask(.inspect) == .inspected(.none))
    }

    @Test("An agent keeps the kubeconfig that the operator copied to it")
    func agentKeepsKubeconfig() {
        let machine = Machine()
        machine.put("data/agent/kubelet.kubeconfig")
        machine.put("etc/config.yaml.d/90-edgevpn.yaml")
        machine.put("etc/k3s.yaml")
        #expect(machine.ask(.setAside(generation: 1, .order("a test"))) == .dataSetAside)
        #expect(machine.has("data/agent.fenced-g1/kubelet.kubeconfig"))
        #expect(machine.has("etc/k3s.yaml"))
    }

    @Test(
        "A K3s that the mesh did not set up is neither configured nor moved",
        arguments: [
            "data/agent/kubelet.kubeconfig", "data/server/db/state.db", "data/server/token",
            "elsewhere/server/db/state.db",
        ])
    func unmanagedK3sIsUntouched(file: String) {
        let machine = Machine()
        machine.put(file)
        machine.put("etc/config.yaml", "data-dir: \(machine.scratch.path)/elsewhere\n")
        #expect(machine.ask(.inspect) == .inspected(.foreign(caHash: .zero)))
        #expect("\(String(describing: machine.found()))".contains("bootstrapFailed"))
        #expect(machine.ask(.setAside(generation: 1, .order("a test"))) == .dataSetAside)
        #expect(machine.has(file) && !machine.has("etc/config.yaml.d") && !machine.has("calls"))
    }

    @Test("A K3s exit is reported with the first line of its panic")
    func exitReportsPanicLine() {
        let machine = Machine()
        let trace = String(
            repeating: "goroutine 7 [select]:\n\t/src/raft.go:20 +0x1\n", count: 30_000)
        machine.put("crash", "panic: tocommit(14) is out of range\n\n" + trace)
        #expect(
            machine.found()
                == .bootstrapFailed(
                    generation: 1,
                    reason: FailureCause(
                        "k3s exited: panic: tocommit(14) is out of range", fault: .damagedData)))
        machine.put("crash", "out of disk\n")
        #expect(
            machine.found() == .bootstrapFailed(generation: 1, reason: "k3s exited: out of disk"))
    }

    @Test("Only K3s gets the proxy variables, and NO_PROXY covers the cluster")
    func onlyK3sGetsProxyVariables() throws {
        let proxy = "http://user:hunter2@proxy.invalid:3128"
        let machine = Machine(environment: [
            "HTTPS_PROXY": proxy, "no_proxy": "nas.lan", "EDGEVPN_TOKEN": "secret",
        ])
        machine.put("etc/config.yaml", "service-cidr: 10.53.0.0/16\n")
        try #require(machine.stopped(inPhase: "server"))
        let variables = machine.text("environment").split(separator: "\n")
        #expect(variables.contains("HTTPS_PROXY=\(proxy)"))
        #expect(!variables.contains { $0.hasPrefix("EDGEVPN") })
        let direct = try #require(variables.first { $0.hasPrefix("NO_PROXY=") })
            .dropFirst(9).split(separator: ",")
        for entry in [
            "nas.lan", "10.1.0.1", ".mesh.internal", "10.42.0.0/16", "10.53.0.0/16", ".svc",
        ] {
            #expect(direct.contains { $0 == entry }, "\(entry) in \(direct)")
        }
        let found = run(["/bin/grep", "-rl", "hunter2", machine.scratch.path]).output
        #expect(found == machine.scratch.path + "/environment\n")
    }

    @Test("A slow first start of an accepted server gives its reason and is not aborted")
    func slowFirstStartIsNotAborted() throws {
        let machine = Machine()
        try #require(machine.stopped(inPhase: "joining"))
        let nodes = machine.text("nodes")
        machine.put("nodes")
        machine.put("started")
        machine.put(
            "cluster/k3s.log", "level=info msg=\"Waiting for containerd\"\nlevel=info msg=x\n")
        let report = "\(String(describing: machine.ask(.restartExisting())))"
        #expect(report.contains("still starting"))
        for text in [report, machine.box.progress.withLock { $0 }] {
            #expect(text.contains("does not list this") && text.contains("Waiting for containerd"))
        }
        machine.put("nodes", nodes)
        #expect("\(String(describing: machine.ask(.restartExisting())))".contains("running"))
        #expect(machine.text("started").split(separator: "\n").count == 1)
    }

    @Test("An agent cancels server-only keys in later files, or reports them")
    func agentCancelsServerOnlyKeys() throws {
        let machine = Machine()
        try #require(machine.stopped(inPhase: "agent"))
        machine.put("etc/config.yaml.d/95-pods.yaml", "flannel-backend: vxlan\n")
        machine.put("etc/config.yaml.d/zzz.yaml", "disable: traefik\n")
        let report = "\(String(describing: machine.ask(.restartExisting())))"
        #expect(report.contains("`disable`") && report.contains("zzz.yaml"), "\(report)")
        let late = "etc/config.yaml.d/zz-edgevpn-agent.yaml"
        #expect(machine.text(late).contains("\nflannel-backend: []\n"))
        #expect(machine.ask(.setAside(generation: 1, .order("a test"))) == .dataSetAside)
        #expect(!machine.has(late), "the machine may become a server")
    }

    @Test("A cluster whose first network is IPv6 is rejected")
    func rejectsIPv6PrimaryNetwork() {
        let machine = Machine()
        machine.put("etc/config.yaml", "service-cidr: fd00:43::/112,10.43.0.0/16\n")
        #expect("\(String(describing: machine.found()))".contains("must start with an IPv4"))
        #expect(!machine.has("started"))
    }

    @Test("A Node that is waiting for its finalizers is not listed as a member")
    func terminatingNodeIsNotMember() {
        let machine = Machine()
        guard case .founded(let cluster, _) = machine.found() else {
            Issue.record("it did not found")
            return
        }
        machine.daemon.execute(.release(cluster))
        let own = run(["/bin/cat", machine.scratch.path + "/nodes"]).output
        write(
            machine.scratch.path + "/nodes",
            own + "n2-222222 6d9ab0aa-7e2f-4b4c-9c56-0123456789ab 10.1.0.2 true True Unknown "
                + "2026-12-18T17:00:00Z <none>\n")
        guard case .observed(let seen) = machine.ask(.probe()) else {
            Issue.record("it does not answer")
            return
        }
        #expect(seen.members.map(\.name) == ["n1-111111"])
    }

    /// Without CoreDNS, one of K3s' finalizers never completes.
    @Test("The Node of a previous installation is deleted even if a finalizer is stuck")
    func deletesNodeWithStuckFinalizer() {
        let machine = Machine()
        guard case .founded(let cluster, _) = machine.found() else {
            Issue.record("it did not found")
            return
        }
        machine.daemon.execute(.release(cluster))
        let list = machine.scratch.path + "/nodes"
        let own = run(["/bin/cat", list]).output
        write(
            list,
            own
                + "n2-333333 6d9ab0aa-7e2f-4b4c-9c56-0123456789ab 10.1.0.9 true True Unknown <none> <none>\n"
        )
        _ = machine.admitAgent(to: cluster)
        #expect(
            run(["/bin/cat", list]).output.contains("n2-333333"), "a namesake replaces no Node")
        _ = machine.admitAgent(to: cluster, replacing: ["n2-333333"])
        #expect(run(["/bin/cat", list]).output == own)
        #expect(machine.text("requests").contains(#"{"finalizers":["example.com/other"]}"#))
    }

    /// A machine without an RTC battery reports 1970 until it has synchronized.
    @Test("A system clock earlier than the build date is reported")
    func reportsClockBeforeBuildDate() {
        let built: Int64 = 1_766_000_000
        #expect(clockProblem(now: built, built: built) == nil)
        let problem = clockProblem(now: 60, built: built) ?? ""
        #expect(problem.contains("1970-01-01") && problem.contains("2025-12-17"), "\(problem)")
        #expect(clockProblem(now: Int64(time(nil)), built: buildTime) == nil)
    }
}
