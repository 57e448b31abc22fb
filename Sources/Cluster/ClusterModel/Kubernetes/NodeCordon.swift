/// Whether a Node is cordoned, and whether the planner or another program cordoned it.
package struct NodeCordon: Hashable, Sendable {
    /// Marks the planner's own cordon, so that it never undoes another.
    package static let annotation: String = "edgevpn-swift/cordoned"
    /// kured sets it with `--annotate-nodes`.
    private static let kuredAnnotation: String = "weave.works/kured-reboot-in-progress"
    /// In seconds. Enough for a drain and a reboot; a Node that stays cordoned blocks no other change.
    private static let recentLimit: Int = 900

    package let isCordoned: Bool
    package let isOwn: Bool
    /// When Kubernetes added the cordon's taint, in the format of RFC 3339.
    package let since: String?
    private let isKuredAtWork: Bool

    package init(_ node: KubernetesNode) {
        isCordoned = node.spec?.unschedulable ?? false
        isOwn = node.metadata.annotations?[Self.annotation] != nil
        isKuredAtWork = node.metadata.annotations?[Self.kuredAnnotation] != nil
        since = node.spec?.taints?.first { $0.key == "node.kubernetes.io/unschedulable" }?.timeAdded
    }

    /// - Parameter age: the seconds from ``since`` until now. It is negative if the clocks differ.
    package func state(age: Int?) -> OwnMachine.Cordon {
        if isOwn { return .own }
        guard isCordoned else { return .none }
        return isKuredAtWork || abs(age ?? .max) < Self.recentLimit ? .recent : .lasting
    }
}
