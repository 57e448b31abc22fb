import ClusterModel
import Foundation
import Testing

@Suite("Which Node a replacement inherits") struct NodeInheritanceTests {
    private let old = FormerNode(name: "db-111111", member: nil, hasVolumes: true)

    private func decoded<Object: Decodable>(_ json: String) throws -> Object {
        try JSONDecoder().decode(Object.self, from: Data(json.utf8))
    }

    @Test("A machine inherits by its hostname only if no other live machine has it")
    func hostname() {
        #expect([old].inherited(by: "db-222222", hasUniqueHostname: true) == old)
        #expect([old].inherited(by: "db-222222", hasUniqueHostname: false) == nil)
        #expect([old].inherited(by: "web-222222", hasUniqueHostname: true) == nil)
        #expect(
            [old].inherited(by: "web-222222", predecessors: ["db-111111"], hasUniqueHostname: false)
                == old)
    }

    @Test("An heir keeps its Node through a role change, and passes it on")
    func heirs() {
        let inherited = FormerNode(name: "db-111111", member: "new-222222")
        #expect([inherited].inherited(by: "new-222222", hasUniqueHostname: false) == inherited)
        #expect([inherited].inherited(by: "new-333333", hasUniqueHostname: true) == inherited)
        #expect([inherited].inherited(by: "db-111111", hasUniqueHostname: true) == nil)
    }

    @Test("A Node with volumes wins over a machine's own, but not if there are two")
    func volumes() {
        let own = FormerNode(name: "db-222222", member: nil, sequence: 9)
        let rival = FormerNode(name: "db-333333", member: nil, hasVolumes: true)
        #expect([own, old].inherited(by: "db-222222", hasUniqueHostname: true) == old)
        #expect([own, old, rival].inherited(by: "db-222222", hasUniqueHostname: true) == own)
    }

    @Test(
        "A bound volume is local if its affinity names one Node",
        arguments: [
            (
                "Bound",
                #""matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["a"]}]"#,
                "a"
            ),
            (
                "Bound",
                #""matchFields": [{"key": "metadata.name", "operator": "In", "values": ["b"]}]"#,
                "b"
            ),
            (
                "Bound",
                #""matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["a", "b"]}]"#,
                nil
            ),
            (
                "Bound",
                #""matchExpressions": [{"key": "topology.kubernetes.io/zone", "operator": "In", "values": ["a"]}]"#,
                nil
            ),
            (
                "Released",
                #""matchFields": [{"key": "metadata.name", "operator": "In", "values": ["b"]}]"#,
                nil
            ),
        ] as [(String, String, String?)])
    func localVolume(phase: String, term: String, node: String?) throws {
        let volume: KubernetesVolume = try decoded(
            """
            {"status": {"phase": "\(phase)"}, "spec": {"claimRef": {"namespace": "shop", "name": "db"},
             "nodeAffinity": {"required": {"nodeSelectorTerms": [{\(term)}]}}}}
            """)
        #expect(volume.localVolume?.node == node)
    }

    @Test(
        "The next Node gets an operator's cordon, but not the planner's", arguments: [true, false])
    func cordon(isOwn: Bool) throws {
        let annotations = isOwn ? #""edgevpn-swift/cordoned": "true""# : ""
        let node: KubernetesNode = try decoded(
            #"{"metadata": {"name": "a", "annotations": {\#(annotations)}}, "spec": {"unschedulable": true}}"#
        )
        #expect(NodeMetadata(of: node).isEmpty == isOwn)
        #expect(NodeCordon(node).state(age: 60) == (isOwn ? .own : .recent))
        #expect(NodeCordon(node).state(age: 3_600) == (isOwn ? .own : .lasting))
    }
}
