import ClusterModel

/// Executes the cluster coordinator's commands on this machine. The CLI injects the real executor; a
/// node without a datastore uses ``NoOpExecutor``.
package protocol HostCommandExecutor: Sendable {
    /// Returns immediately. The result goes to ``NodeRuntime/report(_:)``.
    func execute(_ command: HostCommand)

    /// Called before a graceful shutdown, while the tunnels are still up. Returns when this machine no
    /// longer leads the datastore, or after a few seconds.
    func yieldLeadership() async

    /// Called on graceful shutdown. Returns when everything that must not outlive the node has
    /// stopped.
    func shutDown()
}

/// The executor of a node without a datastore.
package struct NoOpExecutor: HostCommandExecutor {
    package init() {}

    package func execute(_ command: HostCommand) {}
    package func yieldLeadership() {}
    package func shutDown() {}
}
