import ClusterModel
import JSONCoding

/// Moves the pods off one Node, as `kubectl drain` does. A kubelet's own credentials suffice.
struct NodeDrain {
    private let api: KubernetesClient
    private let node: String
    /// By UID. A pod that tolerates the cordon returns with another UID, and is left alone.
    private var selected: [String: KubernetesPod.Tie?]?

    init(of node: String, api: KubernetesClient) {
        self.node = node
        self.api = api
    }

    /// Cordons the Node, and evicts the pods that may go now.
    ///
    /// - Returns: what the drain waits for; `nil` once it is complete.
    mutating func advance(_ scope: DrainScope) throws(HostFailure) -> String? {
        guard let object = try api.get(.nodes, node, as: KubernetesNode.self) else { return nil }
        if !NodeCordon(object).isCordoned { try setCordon(true, of: object) }
        let present = try api.pods(on: node).filter(\.isDrained)
        let ties = if let selected { selected } else { try ties(of: present) }
        selected = ties
        let movable = present.filter { ties[$0.metadata.uid] == .some(nil) }
        // A pod that cannot move is down until the machine returns, so it stops last.
        let pods =
            movable.isEmpty && scope == .all
            ? present.filter { ties[$0.metadata.uid] != nil } : movable
        guard let first = pods.first else { return nil }
        guard object.isReady else {
            throw HostFailure("the Node \(node) is NotReady, so its pods cannot stop")
        }
        var blocker: String?
        for pod in pods where pod.metadata.deletionTimestamp == nil {
            // No other machine could ever satisfy a budget.
            if ties[pod.metadata.uid] == .some(.onlyMachine) {
                try api.delete(pod, isGraceful: true)
            } else if let cause = try api.evict(pod) {
                blocker = blocker ?? "\(Turn.refusedEviction) \(pod.label) yet: \(cause)"
            }
        }
        return blocker ?? "the pod \(first.label) is stopping"
    }

    /// Undoes the cordon, unless an operator or another program has set it.
    func uncordon() throws(HostFailure) {
        guard let object = try api.get(.nodes, node, as: KubernetesNode.self),
            NodeCordon(object).isOwn
        else { return }
        try setCordon(false, of: object)
    }

    /// One sentence for each pod that would stop instead of moving.
    func strandedPods() throws(HostFailure) -> [String] {
        let pods = try api.pods(on: node).filter(\.isDrained)
        let ties = try ties(of: pods)
        return pods.compactMap { pod in
            guard let tie = ties[pod.metadata.uid] ?? nil else { return nil }
            let effect =
                switch tie {
                case .noController: "is deleted"
                case .hostPath: "restarts, perhaps on another machine"
                case .localVolume, .selector, .onlyMachine: "is down until the machine returns"
                }
            return printable("the pod \(pod.label) \(effect): \(tie.rawValue)")
        }
    }

    private func ties(of pods: [KubernetesPod]) throws(HostFailure) -> [String: KubernetesPod.Tie?]
    {
        guard !pods.isEmpty else { return [:] }
        // An agent may be unable to list the Nodes, and is never the only one.
        let isAlone =
            try api.list(.nodes, of: KubernetesObject.self, mayBeForbidden: true)?.count == 1
        var ties: [String: KubernetesPod.Tie?] = [:]
        for pod in pods {
            let tie: KubernetesPod.Tie? =
                if isAlone, pod.tie != .noController {
                    .onlyMachine
                } else if pod.tie != .noController, try api.hasLocalVolume(pod) {
                    .localVolume
                } else { pod.tie }
            ties.updateValue(tie, forKey: pod.metadata.uid)
        }
        return ties
    }

    private func setCordon(_ isCordoned: Bool, of object: KubernetesNode) throws(HostFailure) {
        var metadata: [String: JSONValue] = [
            "annotations": .object([NodeCordon.annotation: isCordoned ? "true" : .null])
        ]
        // The API rejects the patch if an operator has cordoned the Node since the read.
        metadata["resourceVersion"] = object.metadata.resourceVersion.map(JSONValue.string)
        try api.patch(
            .nodes, node,
            ["metadata": .object(metadata), "spec": ["unschedulable": isCordoned ? true : .null]])
    }
}
