/// Which pods leave a machine before a change. Those of DaemonSets and static pods never do.
package enum DrainScope: String, Codable, Hashable, Sendable {
    /// The change stops every pod, so those that cannot move are stopped gracefully first.
    case all
    /// Pods survive the change, so those that cannot move keep running.
    case movable
}

/// What the planner does on this machine around a change. Each step may be repeated.
package enum ChangeStep: Codable, Hashable, Sendable {
    case snapshot
    /// Cordons the Node and evicts its pods, without waiting for them. The first pass selects the pods.
    case drain(DrainScope, isFirstPass: Bool)
    /// Undoes the planner's own cordon.
    case uncordon
    case reboot
}

/// What a probe finds about the machine on which it runs.
package struct OwnMachine: Codable, Hashable, Sendable {
    /// The raw values are for the bootstrap log.
    package enum Cordon: UInt8, Codable, Hashable, Sendable, CaseIterable {
        case none
        /// The planner has cordoned the Node.
        case own
        /// An operator or another program has, and is probably still at work.
        case recent
        case lasting
    }

    /// Changes with each boot.
    package var boot: UInt64 = 0
    /// Whether the kubelet has reported its Node as ready since that boot.
    package var isNodeReady: Bool = true
    package var cordon: Cordon = .none

    package init() {}
}
