import JSONCoding
import ClusterModel
import FoundationEssentials

/// Keeps each deleted Node's ``NodeMetadata`` in one ConfigMap, under the Node's name.
extension KubernetesClient {
    private static let savedNodes: String = "edgevpn-swift-deleted-nodes"
    /// Half of what a ConfigMap can hold. Entries of machines that never return make room.
    private static let savedByteLimit: Int = 512 << 10

    func saveMetadata(of name: String) throws(HostFailure) {
        guard let node = try get(.nodes, name, as: KubernetesNode.self) else { return }
        try save(NodeMetadata(of: node), for: name)
    }

    /// Records that a machine is about to register this Node, so that no other inherits it too.
    func reserveNode(_ name: String, for member: String) throws(HostFailure) {
        var metadata = try savedMetadata().first { $0.name == name }?.metadata ?? NodeMetadata()
        guard metadata.member != member else { return }
        metadata.member = member
        try save(metadata, for: name)
    }

    /// The Nodes that were deleted, or that a volume refers to, whether or not they exist again.
    func formerNodes() throws(HostFailure) -> [FormerNode] {
        let used = Set(try localVolumes().map(\.node))
        let saved = try savedMetadata().map {
            FormerNode(
                name: $0.name, member: $0.metadata.member, hasVolumes: used.contains($0.name),
                sequence: $0.metadata.sequence)
        }
        return saved
            + used.subtracting(saved.map(\.name)).map {
                FormerNode(name: $0, member: nil, hasVolumes: true)
            }
    }

    /// An heir's etcd member has the name of its Node, and can appear before that Node and its label.
    /// It must not be removed as the machine that it replaces.
    func namingHeirs(_ nodes: [DatastoreNode]) throws(HostFailure) -> [DatastoreNode] {
        guard nodes.contains(where: { !$0.isRegistered }) else { return nodes }
        let saved = try savedMetadata()
        return nodes.map { node in
            var named = node
            if !node.isRegistered,
                let heir = saved.first(where: { $0.name == node.name })?.metadata.member,
                !nodes.contains(where: { $0.name == heir })
            {
                named.name = heir
            }
            return named
        }
    }

    private func save(_ entry: NodeMetadata, for name: String) throws(HostFailure) {
        var metadata = entry
        let saved = try savedMetadata()
        metadata.sequence = (saved.map(\.metadata.sequence).max() ?? 0) + 1
        let text = String(decoding: (try? JSONEncoder().encode(metadata)) ?? Data(), as: UTF8.self)
        var (changes, size): ([String: JSONValue], Int) = ([:], text.utf8.count)
        for entry in saved.sorted(by: { $0.metadata.sequence > $1.metadata.sequence }) {
            size += entry.size
            if size > Self.savedByteLimit { changes[entry.name] = .null }
        }
        changes[name] = .string(text)
        try create(
            .configMaps,
            [
                "apiVersion": "v1", "kind": "ConfigMap",
                "metadata": ["name": .string(Self.savedNodes)],
            ])
        try patch(.configMaps, Self.savedNodes, ["data": .object(changes)])
    }

    /// - Returns: the Nodes that got something back.
    func restoreMetadata(of names: [String]) throws(HostFailure) -> [String] {
        var restored: [String] = []
        for entry in try savedMetadata() where names.contains(entry.name) {
            guard let node = try get(.nodes, entry.name, as: KubernetesNode.self),
                let added = entry.metadata.additions(to: node)
            else { continue }
            // The patch replaces the whole list of taints, so it must apply to this version.
            let metadata: JSONValue = [
                "resourceVersion": .string(node.metadata.resourceVersion ?? ""),
                "labels": .object(added.labels.mapValues(JSONValue.string)),
                "annotations": .object(added.annotations.mapValues(JSONValue.string)),
            ]
            var spec: [String: JSONValue] = ["taints": .array(added.taints.map(JSONValue.init))]
            if entry.metadata.isCordoned { spec["unschedulable"] = true }
            if !entry.metadata.isEmpty {
                try patch(.nodes, entry.name, ["metadata": metadata, "spec": .object(spec)])
                restored.append(entry.name)
            }
            try patch(.configMaps, Self.savedNodes, ["data": .object([entry.name: .null])])
        }
        return restored
    }

    private func savedMetadata() throws(HostFailure) -> [(
        name: String, metadata: NodeMetadata, size: Int
    )] {
        let data = try get(.configMaps, Self.savedNodes, as: KubernetesObject.self)?.data ?? [:]
        return data.compactMap { name, text in
            (try? JSONDecoder().decode(NodeMetadata.self, from: Data(text.utf8)))
                .map { (name, $0, text.utf8.count) }
        }
    }
}

extension JSONValue {
    fileprivate init(_ taint: NodeTaint) {
        let fields = [
            "key": taint.key, "value": taint.value, "effect": taint.effect,
            "timeAdded": taint.timeAdded,
        ]
        self = .object(fields.compactMapValues { $0.map(JSONValue.string) })
    }
}
