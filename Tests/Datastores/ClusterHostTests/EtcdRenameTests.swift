import ClusterHost
import ClusterModel
import MeshBase
import NetAddress
import Prerequisites
import Testing

@Suite("Renaming an etcd founder", .needsDatastorePrograms)
struct EtcdRenameTests {
    @Test("A founder that is renamed between two attempts continues with the same CA")
    func renamedFounder() throws {
        let scratch = ScratchDirectory()
        let box = ReportBox()
        let executor = ClusterExecutor(settings: settings(scratch.path + "/cluster", key: 1)) {
            box.put($0)
        }
        defer { executor.shutDown() }
        let reports = ["rack3", "shed"].map { hostname -> HostReport? in
            let identity = HostIdentity(
                name: EtcdPlan.memberName(hostname: hostname, node: testNode(1)), node: testNode(1),
                ipv4: testAddress(121), ipv6: .v6(0xFD00 << 48, 1),
                dnsName: "\(hostname).mesh.internal")
            executor.execute(.found(identity, generation: 1, deadline: bootTime() + .seconds(90)))
            defer { executor.execute(.stop(reason: "the attempt is over")) }
            return box.next()
        }
        guard case .founded? = reports[0] else {
            Issue.record("the first attempt failed: \(reports)")
            return
        }
        #expect(reports[1] == reports[0])
    }
}
