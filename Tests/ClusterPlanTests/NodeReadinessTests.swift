import ClusterPlan
import MeshBase
import Testing

@Suite("Readiness of a machine's Node")
struct NodeReadinessTests {
    @Test("A Node is reported only while it has been NotReady for longer than a start takes")
    func gracePeriod() {
        var readiness = NodeReadiness()
        let probes = [(0, false), (20, false), (30, false), (40, true), (50, false)]
        let reports = probes.map { seconds, isReady in
            let node = DatastoreNode(
                id: 1, name: "n1", ipv4: nil, isServer: true, isVoter: true, isReady: isReady)
            return readiness.observe(node, at: .zero + .seconds(seconds))
        }
        #expect(reports == [false, false, true, false, false])
    }
}
