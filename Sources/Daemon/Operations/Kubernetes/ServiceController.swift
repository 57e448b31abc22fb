import ClusterHost
import Logging
import MeshBase
import MeshNode
import Runtime
import Synchronization

/// Watches the Kubernetes API while this machine is a ready server, and carries out the ``ServicePlan``.
actor ServiceController: Service {
    private typealias Objects = [KubernetesWatcher.Resource: [String: ServiceObject]]

    /// Passes the watched objects from their threads.
    private final class Inbox: Sendable {
        let objects = Mutex<Objects>([:])
        let wakeups = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let hasChanged = Atomic(false)
    }

    nonisolated let access: DatastoreAccess
    private let runtime: NodeRuntime
    private let logger: Logger
    /// Why this server does not follow the Services.
    private(set) var failure: String?
    /// How many Services exceed a limit.
    private(set) var omitted: Int = 0

    private static let checkInterval: Duration = .seconds(5)
    /// Lets another load balancer claim the cluster's first Service.
    private static let claimDelay: Duration = .seconds(2)

    init(runtime: NodeRuntime, access: DatastoreAccess, logger: Logger) {
        (self.runtime, self.access, self.logger) = (runtime, access, logger)
    }

    func run() async throws {
        var pause = Self.checkInterval
        while true {
            try await Task.sleep(for: failure == nil ? .seconds(2) : pause)
            guard
                let address = await runtime.read({
                    $0.cluster.coordinator.readyServers.contains($0.configuration.identity.node)
                        ? $0.ipv4 : nil
                })
            else {
                (failure, omitted) = (nil, 0)
                continue
            }
            do {
                let watcher = try await runBlocking { [access] () throws(HostFailure) in
                    try KubernetesWatcher(server: address, access: access)
                }
                try await watchServices(with: watcher)
            } catch let problem as HostFailure where !Task.isCancelled {
                pause = failure == nil ? Self.checkInterval : min(pause * 2, .seconds(60))
                if failure == nil { logger.info("cannot watch the cluster's Services: \(problem)") }
                failure = problem.description
            } catch {
                return
            }
        }
    }

    /// Returns when the watcher's certificate is due for renewal.
    private func watchServices(with watcher: KubernetesWatcher) async throws {
        let inbox = Inbox()
        try await withThrowingTaskGroup(of: Void.self) { group in
            defer {
                watcher.stop()
                group.cancelAll()
            }
            for resource in KubernetesWatcher.Resource.allCases {
                group.addTask {
                    try await runBlocking { () throws(HostFailure) in
                        try watcher.watch(resource) { (objects: [String: ServiceObject]) in
                            inbox.objects.withLock { $0[resource] = objects }
                            inbox.hasChanged.store(true, ordering: .releasing)
                            inbox.wakeups.continuation.yield()
                        }
                    }
                }
            }
            group.addTask { try await self.reconcile(inbox, watcher) }
            group.addTask {
                let end =
                    ContinuousClock.now + .seconds(KubernetesCertificate.lifetimeSeconds) * 3 / 4
                while ContinuousClock.now < end {
                    try await Task.sleep(for: Self.checkInterval)
                    inbox.wakeups.continuation.yield()
                }
            }
            try await group.next()
        }
    }

    private func reconcile(_ inbox: Inbox, _ watcher: KubernetesWatcher) async throws {
        var last: (environment: ServicePlan.Environment, plan: ServicePlan)?
        for await _ in inbox.wakeups.stream {
            guard let environment = await runtime.read({ $0.serviceEnvironment }) else { return }
            if inbox.hasChanged.exchange(false, ordering: .acquiring)
                || last?.environment != environment
            {
                let objects = inbox.objects.withLock { $0 }.mapValues { Array($0.values) }
                guard let services = objects[.services], let slices = objects[.endpointSlices],
                    let ingresses = objects[.ingresses]
                else { continue }
                last = (
                    environment,
                    ServicePlan(
                        services: services, slices: slices, ingresses: ingresses, in: environment)
                )
            }
            guard let plan = last?.plan else { continue }
            // An unchanged plan is published too, in case a failing server has replaced it.
            omitted =
                await plan.omitted
                + runtime.perform { $0.publish(services: plan.services) }
            failure = nil
            try await assign(plan.assignments, watcher)
            // Every member receives each change, so a burst is published in batches.
            try await Task.sleep(for: .milliseconds(500))
        }
    }

    private func assign(_ assignments: [ServicePlan.Assignment], _ watcher: KubernetesWatcher)
        async throws
    {
        guard !assignments.isEmpty else { return }
        if assignments.contains(where: \.isTentative) { try await Task.sleep(for: Self.claimDelay) }
        try await runBlocking { () throws(HostFailure) in
            for item in assignments.prefix(50) {
                let metadata = item.service.metadata
                try watcher.assign(
                    item.address, hostname: item.hostname, toService: metadata.name,
                    in: metadata.namespace, version: metadata.resourceVersion ?? "")
            }
        }
    }
}
