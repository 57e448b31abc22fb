import MeshBase

/// Decides when a Node has been `NotReady` for longer than a start takes.
package struct NodeReadiness: Sendable {
    private var notReadySince: BootInstant?

    private static let limit: Duration = .seconds(25)

    package init() {}

    /// - Parameter node: this machine's Node, if the datastore lists it.
    /// - Returns: whether to report the Node.
    package mutating func observe(_ node: DatastoreNode?, at now: BootInstant) -> Bool {
        let isNotReady = node.map { $0.isRegistered && !$0.isReady } ?? false
        notReadySince = isNotReady ? notReadySince ?? now : nil
        return notReadySince.map { now - $0 >= Self.limit } ?? false
    }
}
