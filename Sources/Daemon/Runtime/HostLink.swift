import Configuration
import HostNetwork
import Logging
import MeshNode
import NetAddress

/// Derives the host reconciler's intent, and remembers what the reconciler last reported.
final class HostLink {
    /// `nil` if the node changes nothing on the host.
    private let host: (any HostControl)?
    private let logger: Logger
    private var dependencies: HostDependencies
    /// The dependencies that the reconciler has taken out of the tunnel.
    private var outsideServers: [IPAddress] = []
    private var record: ProtectionRecord?
    /// Whether the reconciler's last status had no problem.
    private var wasWorking: Bool = false

    init(_ host: (any HostControl)?, proxies: [SocketAddress], logger: Logger) {
        self.host = host
        self.logger = logger
        dependencies = HostDependencies(proxies: proxies)
    }

    /// Passes the options and the node's addresses and routes to the reconciler.
    ///
    /// - Returns: the record to save, if it has changed.
    func update(_ options: DaemonOptions, _ node: Node) -> ProtectionRecord? {
        dependencies.hasResolver = host?.hasResolver ?? false
        let former = record
        host?.update { intent in
            intent.update(from: options, node, dependencies)
            record = ProtectionRecord(
                interface: intent.interface, protection: intent.protection,
                claims: node.subnetClaims, policy: node.machines.policyOptions,
                hasKillSwitch: intent.exit?.blocks == true)
        }
        return record == former ? nil : record
    }

    /// Call it before the reconciler starts, so that its first pass keeps the claimed subnets.
    func restore(_ saved: ProtectionRecord?, _ options: DaemonOptions, _ node: Node) {
        _ = update(options, node)
        record = saved
    }

    /// The change takes effect with the next ``update(_:_:)``.
    func changeDependencies(_ edit: (inout HostDependencies) -> Void) { edit(&dependencies) }

    var hasOutsideServers: Bool { !outsideServers.isEmpty }

    /// Returns whether the servers outside the tunnel have changed.
    func noteOutsideServers(in status: HostStatus) -> Bool {
        defer { outsideServers = status.outsideServers }
        return status.outsideServers != outsideServers
    }

    /// Logs what members can reach through this machine, when the host begins to work.
    func logOffers(of configuration: NodeParameters, _ status: HostStatus) {
        let isWorking = !status.hasProblems
        let offers =
            configuration.offeredNetworks.map(\.description)
            + (configuration.offersExit ? ["the Internet"] : [])
        if isWorking, !wasWorking, !offers.isEmpty {
            logger.notice(
                "members may reach \(offers.joined(separator: ", ")) through this machine")
        }
        wasWorking = isWorking
    }

    /// Makes the next status without a problem log the offers again.
    func noteChangedOffers() { wasWorking = false }
}
