import ClusterModel
import MeshBase
import Testing

struct KubeletHeartbeatTests {
    private func at(_ seconds: Int) -> BootInstant { .zero + .seconds(seconds) }

    @Test("A kubelet counts as stopped when its Lease is not renewed for 25 s")
    func staleLeaseMarksKubeletStopped() {
        var heartbeats = KubeletHeartbeats()
        func isSilent(_ node: String, renewal: String?, at time: BootInstant) -> Bool {
            heartbeats.isSilent(node, renewal: renewal, at: time)
        }
        for second in stride(from: 100, to: 160, by: 5) {
            let renewal = "2026-12-18T10:00:\(second / 10)Z"
            #expect(!isSilent("pi-1", renewal: renewal, at: at(second)))
        }
        // The last renewal was first seen at 150.
        let last = "2026-12-18T10:00:15Z"
        #expect(!isSilent("pi-1", renewal: last, at: at(174)))
        #expect(isSilent("pi-1", renewal: last, at: at(175)))
        // It was only slow, or it came back.
        #expect(!isSilent("pi-1", renewal: "2026-12-18T10:00:17Z", at: at(176)))
    }

    @Test("A Node without a Lease does not count as stopped")
    func nodeWithoutLeaseIsNotStopped() {
        var heartbeats = KubeletHeartbeats()
        func isSilent(_ node: String, renewal: String?, at time: BootInstant) -> Bool {
            heartbeats.isSilent(node, renewal: renewal, at: time)
        }
        #expect(!isSilent("pi-1", renewal: nil, at: at(0)))
        #expect(!isSilent("pi-1", renewal: nil, at: at(1000)))
        #expect(!isSilent("pi-1", renewal: "new", at: at(1001)))
    }

    @Test("The oldest Node is evicted when the limit is exceeded")
    func evictsOldestNodeAtLimit() {
        var heartbeats = KubeletHeartbeats()
        func isSilent(_ node: String, renewal: String?, at time: BootInstant) -> Bool {
            heartbeats.isSilent(node, renewal: renewal, at: time)
        }
        for index in 0...KubeletHeartbeats.nodeLimit {
            #expect(!isSilent("node-\(index)", renewal: "same", at: at(index)))
        }
        #expect(!isSilent("node-0", renewal: "same", at: at(1000)))
        #expect(isSilent("node-5", renewal: "same", at: at(1000)))
    }
}
