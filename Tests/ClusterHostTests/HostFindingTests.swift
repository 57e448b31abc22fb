import ClusterHost
import ClusterPlan
import MeshBase
import Prerequisites
import Testing

@Suite("Findings about the datastore's host", .serialized, .needsDatastorePrograms)
struct HostFindingTests {
    private let machine = K3sDriverTests.Machine()

    private var codes: [String] { machine.daemon.problems.map(\.diagnostic.code) }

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
        #expect(machine.daemon.problems.last?.diagnostic.text.contains(draft) == true)
        #expect(machine.text("cluster/record").contains("10.1.0.2"), "later steps still run")

        run(["/bin/rm", "-r", machine.scratch.path + "/" + draft])
        #expect(isHealthy() && codes == ["datastore-config-outdated"])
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
