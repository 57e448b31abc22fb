import ClusterHost
import ClusterModel
import Glibc
import MeshBase
import Prerequisites
import Testing

/// The k0s driver with a script in place of k0s.
@Suite("k0s driver", .serialized, .needsDatastorePrograms) struct K0sDriverTests {
    private final class Machine {
        let scratch = ScratchDirectory()
        private let api: FakeAPI
        private let box = ReportBox()
        private let executor: ClusterExecutor

        /// A member of a cluster. Its API responds only through the kubeconfig `reachable`.
        init(phase: String, address: String? = nil, reachable: String = "data/pki/admin.conf") {
            let root = scratch.path
            for directory in ["cluster", "data/etcd/member/wal", "data/images", "etc", "run/nllb"] {
                run(["/bin/mkdir", "-p", "\(root)/\(directory)"])
            }
            write(root + "/data/kubelet.conf", "")
            api = FakeAPI(in: root, servesMembers: true)
            api.writeKubeconfig("\(root)/\(reachable)")
            api.writeCredentials(in: root + "/data/pki/etcd", "ca.crt", "peer")
            api.list(members: [("n1-111111", api.address)])
            let own = api.address
            let address = address ?? "\(own)"
            write(root + "/nodes", "n1-111111 1-0 \(address) <none> <none> True <none> <none>\n")
            write(
                root + "/cluster/record",
                """
                version=1
                phase=\(phase)
                generation=1
                authority=\(String(repeating: "0", count: 64))
                node=\(String(repeating: "1", count: 64))
                name=n1-111111
                address=\(address)
                member=0
                endpoints=127.0.0.2

                """)
            write(
                root + "/k0s",
                """
                #!/bin/sh
                case "$*" in
                worker* | controller*)
                    printf '%s\\n' "proxy=$HTTPS_PROXY" "$@" >\(root)/started
                    exec sleep 600 ;;
                *) exit 1 ;;
                esac

                """)
            chmod(root + "/k0s", 0o755)
            var k0s = K0sSettings()
            k0s.program = root + "/k0s"
            k0s.dataDirectory = root + "/data"
            k0s.configDirectory = root + "/etc"
            k0s.runDirectory = root + "/run"
            k0s.networkConfiguration = root + "/etc/router.conflist"
            var settings = settings(root + "/cluster", key: 84)
            settings.runner = .k0s(k0s)
            executor = ClusterExecutor(settings: settings) { [box] in box.put($0) }
        }

        deinit {
            executor.execute(.stop(reason: "the test ends"))
            executor.shutDown()
        }

        func perform(_ command: HostCommand) -> HostReport? {
            executor.execute(command)
            return box.next(within: 40)
        }

        func start() -> Bool {
            if case .running = perform(.restartExisting()) { true } else { false }
        }

        func read(_ name: String) -> String { run(["/bin/cat", "\(scratch.path)/\(name)"]).output }
    }

    @Test("A controller runs pods, balances the API and routes pods without an overlay")
    func controller() {
        let machine = Machine(phase: "server")
        #expect(machine.start())
        #expect(eventually { machine.read("started").contains("\n--no-taints\n") })
        let configuration = machine.read("cluster/k0s.yaml")
        for text in [
            "nodeLocalLoadBalancing:\n      enabled: true", "enable-overlay: 'false'",
            "extraArgs:\n        name: 'n1-111111'",
        ] {
            #expect(configuration.contains(text), "\(configuration)")
        }
    }

    @Test("A worker is healthy through its load balancer when its first controller is gone")
    func workerWithoutItsController() {
        let machine = Machine(phase: "agent", reachable: "run/nllb/kubeconfig.yaml")
        #expect(machine.start())
    }

    @Test("A role's extra arguments and variables reach k0s, and the Node keeps its mesh address")
    func extras() throws {
        let machine = Machine(phase: "agent", address: "10.1.0.1", reachable: "data/kubelet.conf")
        let files = K0sRoleSettings(directory: machine.scratch.path + "/etc")
        try files.store(.server, arguments: ["--debug"], variables: [])
        try files.store(
            .agent, arguments: ["--labels=a=b c", "--kubelet-extra-args=--max-pods=50"],
            variables: ["HTTPS_PROXY='http://proxy:3128'"])
        #expect(machine.start())
        #expect(eventually { machine.read("started").contains("--node-ip") })
        #expect(
            machine.read("started").split(separator: "\n") == [
                "proxy=http://proxy:3128", "worker", "--labels=a=b c", "--data-dir",
                "\(machine.scratch.path)/data",
                "--kubelet-extra-args=--max-pods=50 --node-ip=10.1.0.1 --hostname-override=n1-111111",
            ])
    }

    @Test("A server whose mesh address is in k0s' Service range does not start")
    func overlappingRange() {
        let report = Machine(phase: "server", address: "10.100.0.1").perform(.restartExisting())
        #expect("\(String(describing: report))".contains("10.96.0.0/12"))
    }

    @Test("Setting data aside keeps the data directory and its images, and drops the old podCIDR")
    func archivingKeepsImages() {
        let machine = Machine(phase: "server")
        let root = machine.scratch.path
        write(root + "/etc/router.conflist", "")
        _ = machine.perform(.setAside(generation: 1, .order("a test")))
        #expect(
            directoryEntries(root + "/data") == [
                "etcd.fenced-g1", "images", "kubelet.conf.fenced-g1", "pki.fenced-g1",
            ])
        #expect(directoryEntries(root + "/etc") == ["router.conflist.fenced-g1"])
    }
}
