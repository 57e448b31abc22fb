import JSONCoding
import ClusterModel
import FoundationEssentials

/// Keeps each deleted Node's ``NodeMetadata`` in one ConfigMap, under the Node's name.
extension KubernetesClient {
    private static let savedNodes: String = "edgevpn-swift-deleted-nodes"
    /// Half of what a ConfigMap can hold. Entries of machines that never return make room.
    private static let savedByteLimit: Int = 512 << 10

    func saveMetadata(of name: String) throws(HostFailure) {
        guard let node = try get(.nodes, name, as: KubernetesNode.self),
            var metadata = NodeMetadata(of: node)
        else { return }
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

    /// - Returns: the Nodes that had an entry.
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
            try patch(.nodes, entry.name, ["metadata": metadata, "spec": .object(spec)])
            try patch(
                .configMaps, Self.savedNodes, ["data": .object([entry.name: .null])])
            restored.append(entry.name)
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
