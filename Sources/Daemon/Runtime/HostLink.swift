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
    /// Whether the reconciler's last status had no problem.
    private var wasWorking: Bool = false

    init(_ host: (any HostControl)?, proxies: [SocketAddress], logger: Logger) {
        self.host = host
        self.logger = logger
        dependencies = HostDependencies(proxies: proxies)
    }

    /// Passes the options and the node's addresses and routes to the reconciler.
    func update(_ options: DaemonOptions, _ node: Node) {
        host?.update { $0.update(from: options, node, dependencies) }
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
