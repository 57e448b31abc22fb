import ClusterModel
import Foundation
import MeshBase
import Testing

@Suite("Adopted and returning Nodes")
struct AdoptionTests {
    private func node(
        _ name: String, uid: String = "00000000000000aa", labels: [String: String] = [:],
        annotations: [String: String] = [:], taints: [String] = [], isCordoned: Bool = false
    ) throws -> KubernetesNode {
        let object: [String: Any] = [
            "metadata": ["name": name, "uid": uid, "labels": labels, "annotations": annotations]
                as [String: Any],
            "spec": [
                "taints": taints.map { ["key": $0, "effect": "NoSchedule"] },
                "unschedulable": isCordoned,
            ] as [String: Any],
        ]
        return try JSONDecoder().decode(
            KubernetesNode.self, from: JSONSerialization.data(withJSONObject: object))
    }

    @Test("A new Node gets the operator's labels, annotations and taints, but not the old role")
    func metadata() throws {
        let old = try node(
            "a",
            labels: [
                "disk": "ssd", "tier": "old", "node-role.kubernetes.io/etcd": "true",
                "node-role.kubernetes.io/worker": "true", "kubernetes.io/arch": "arm64",
            ],
            annotations: ["example.com/rack": "7", "k3s.io/internal-ip": "10.1.0.1"],
            taints: ["gpu", "node.kubernetes.io/unreachable"])
        let saved = NodeMetadata(of: old)
        #expect(saved.additions(to: old) == nil)
        let new = try node(
            "a", uid: "bb", labels: ["tier": "new"], taints: ["node.kubernetes.io/not-ready"])
        let added = try #require(saved.additions(to: new))
        #expect(added.labels == ["disk": "ssd", "node-role.kubernetes.io/worker": "true"])
        #expect(added.annotations == ["example.com/rack": "7"])
        #expect(added.taints.map(\.key) == ["node.kubernetes.io/not-ready", "gpu"])
        #expect(NodeMetadata(of: try node("b", labels: ["kubernetes.io/os": "linux"])).isEmpty)
        #expect(NodeMetadata(of: try node("c", isCordoned: true)).isCordoned)
    }

    @Test(
        "A foreign K3s gets the advice to adopt it only until a cluster is adopted",
        arguments: [false, true])
    func advice(isAdopted: Bool) throws {
        var state = Roster(node: NodeID(.zero))
        state.isAdopted = isAdopted
        state.machines[state.node] = .init(
            name: "shop",
            joinStatus: ClusterJoinStatus(preference: .auto, obstacle: .foreignDatastore))
        #expect(
            try #require(state.findings.first).remedy.text.contains("cluster adopt") != isAdopted)
    }

    @Test("An adopted Node is listed under its label, unless another Node has that name")
    func names() throws {
        let objects = [
            try node("shop", labels: [DatastoreNode.nameLabel: "shop-aaaaaa"]),
            try node("thief", labels: [DatastoreNode.nameLabel: "till-bbbbbb"]),
            try node("till-bbbbbb"),
        ]
        let nodes = DatastoreNode.applyingNameLabels(
            objects.compactMap { DatastoreNode($0, serverRole: "etcd") })
        #expect(nodes.map(\.name) == ["shop-aaaaaa", "thief", "till-bbbbbb"])
        #expect(nodes.map(\.objectName) == ["shop", "thief", "till-bbbbbb"])
    }

    @Test(
        "An adoption is refused for an external database, and for shared settings outside the files"
    )
    func obstacles() {
        let arguments =
            #"["server","--cluster-cidr","10.9.0.0/16","--disable","traefik","--tls-san","a"]"#
        let found = K3sAdoption.obstacles(
            config: K3sConfig(key: "disable", items: ["traefik"]), arguments: arguments)
        #expect(found.count == 1 && found[0].contains("--cluster-cidr"))
        #expect(
            K3sAdoption.obstacles(
                config: K3sConfig(key: "datastore-endpoint", items: ["postgres://"]), arguments: ""
            ).count == 1)
        #expect(
            K3sAdoption.obstacles(
                config: K3sConfig(key: "disable-agent", items: ["false"]), arguments: ""
            ).isEmpty)
    }

    @Test("Flags of a service that would override the node's drop-in are listed")
    func flags() {
        let unit =
            "ExecStart={ argv[]=/usr/bin/k3s server --flannel-iface=edgevpn0 --node-ip 10.1.0.2 --tls-san x }"
        #expect(K3sAdoption.conflictingFlags(in: unit) == ["flannel-iface", "node-ip"])
    }
}
