import ClusterHost
import Configuration
import Logging
import Runtime
import ServiceLifecycle
import Synchronization

/// Keeps this machine forwarding between the mesh and the networks that it offers, the Internet among them,
/// and says what is in the way.
package actor RouteService: Service {
    private let sharing: RouteSharing
    /// What members reach through this machine, for people.
    private let offers: [String]
    private let logger: Logger

    /// What this machine's own `status` says of it.
    nonisolated let problems = Mutex<[RouteSharing.Problem]>([])
    private var isReached = false

    /// Rules are loaded anew now and then, and ours go with that; whoever mends something wants to see
    /// that it helped.
    private static let interval = Duration.seconds(60)
    private static let problemInterval = Duration.seconds(20)

    /// `nil` without a device.
    package init?(_ config: NodeConfig, stateDirectory: String?, _ logger: Logger) {
        guard let interface = config.interfaceName else { return nil }
        sharing = RouteSharing(
            interface: interface, networks: config.offeredNetworks, isExit: config.offersExit,
            masquerades: config.masqueradesRoutes, stateDirectory: stateDirectory,
            tell: { logger.notice("\($0)") })
        offers =
            config.offeredNetworks.map(\.description) + (config.offersExit ? ["the Internet"] : [])
        self.logger = logger
    }

    package func run() async throws {
        let sharing = sharing
        try? await runBlocking { sharing.restore() }
        guard !offers.isEmpty else { return try await gracefulShutdown() }
        await cancelWhenGracefulShutdown {
            while !Task.isCancelled {
                let pause = await self.look()
                try? await Task.sleep(for: pause)
            }
        }
        try? await runBlocking { sharing.restore() }
    }

    /// Sets up what is missing, and says what is new.
    ///
    /// - Returns: after which time to look again.
    private func look() async -> Duration {
        let found = (try? await runBlocking { [sharing] in sharing.apply() }) ?? []
        let former = problems.withLock { problems in
            defer { problems = found }
            return problems
        }
        for problem in found where !former.contains(problem) {
            logger.warning("\(problem.text): \(problem.fix)")
        }
        if found.isEmpty, !isReached {
            let names = offers.joined(separator: ", ")
            logger.notice("members may reach \(names) through this machine")
        }
        isReached = found.isEmpty
        return found.isEmpty ? RouteService.interval : RouteService.problemInterval
    }
}
