/// Changes the settings of a running node.
extension Node {
    /// Stores the new settings, and drops the state that was derived from the previous ones.
    mutating func changeSettings(to requested: NodeSettings) {
        let former = settings
        configuration.settings = former.updated(to: requested)
        guard settings != former else { return }
        routes.settingsChanged(from: former, to: settings, at: context.now.boot)
        // After a rename, the exit node's name may belong to another machine than this one.
        if settings.exitNode != former.exitNode || routes.exit.machine == id {
            routes.exit = ExitNodeTracker(settings)
        }
        context.emit(.settingsChanged)
    }

    /// Brings every component in line with ``settings``. The exit node is selected in the same
    /// step, so no snapshot falls between the previous exit node and the next one.
    static let followSettings: [EventHandler] = [
        { $0.records.setHostname($0.settings.hostname, &$0.context) },
        { $0.records.updateMembers($0.mesh, &$0.context) },
        { $0.reachability.advertise($0.settings, &$0.context) },
        {
            let isEnabled = $0.settings.usesLocalDiscovery && !$0.membership.isLeaving
            $0.reachability.setLocalDiscovery(isEnabled: isEnabled, &$0.context)
        },
        { $0.updateHomeRelay() },
        { $0.updateProbePlan() },
        { $0.publishNetworks() },
        { $0.publishSite() },
        { $0.runRouteTimer() },
        { $0.runExitTimer() },
        { $0.context.act(.forwardingChanged) },
    ]
}
