import ClusterHost
import ClusterModel
import MeshBase
import NetAddress
import Prerequisites
import Testing

@Suite("Pods after a rebuild", .needsDatastorePrograms) struct RebuiltPodsTests {
    @Test("A rebuild deletes the Pods of the lost Nodes, after it has deleted all those Nodes")
    func rebuildDeletesPodsOfLostNodes() throws {
        let machine = K3sDriverTests.Machine()
        let path = machine.scratch.path
        run(["/bin/mkdir", path + "/cluster"])
        write(path + "/cluster/data-loaded", "")
        write(
            path + "/nodes",
            """
            n1-111111 1-0 10.1.0.1 true True True <none> <none>
            n2-222222 2-0 \(testAddress(202)) true True True <none> <none>
            n3-333333 3-0 \(testAddress(203)) <none> <none> True <none> <none>

            """)
        let kept = "shop web-0 n1-111111\nshop report n2-222222 batch.kubernetes.io/job-tracking\n"
        // More than one page of the fake API.
        let lost = (1...5).map { "shop web-\($0) n3-333333\n" }.joined()
        write(path + "/pods", kept + "kube-system coredns n2-222222\n" + lost)

        let founder = HostIdentity(
            name: "n1-111111", node: testNode(1), ipv4: .v4(0x0A01_0001), ipv6: .v6(0, 1),
            dnsName: "n1.mesh.internal")
        let report = machine.ask(
            .found(founder, generation: 2, deadline: bootTime() + .seconds(60), source: .backup))
        guard case .founded = report else {
            Issue.record("the rebuild failed: \(String(describing: report))")
            return
        }
        #expect(run(["/bin/cat", path + "/pods"]).output == kept)
        let requests = run(["/bin/cat", path + "/requests"]).output.split(separator: "\n")
        let fromFirstPod = requests.drop { !$0.contains("/pods") }
        #expect(!fromFirstPod.contains { $0.hasPrefix("DELETE /api/v1/nodes/") })
    }
}
