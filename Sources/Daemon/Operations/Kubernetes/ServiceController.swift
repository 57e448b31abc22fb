import ClusterHost
import LinuxIO
import Logging
import MeshBase
import MeshNode
import Runtime
import Synchronization

/// Watches the Kubernetes API while this machine is a ready server, and carries out the ``ServicePlan``.
actor ServiceController: Service {
    /// Passes the watched objects from their threads.
    private final class Inbox: Sendable {
        struct Contents {
            var objects: [KubernetesWatcher.Resource: [String: ServiceObject]] = [:]
            var revision: UInt64 = 0
            var hasChanged: Bool = false
        }

        let contents = Mutex(Contents())
        let wakeups = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

        /// Returns `nil` until every resource has been listed.
        func take() -> Contents? {
            contents.withLock { contents in
                guard contents.objects.count == KubernetesWatcher.Resource.allCases.count else {
                    return nil
                }
                defer { contents.hasChanged = false }
                return contents
            }
        }
    }

    nonisolated let access: DatastoreAccess
    private let runtime: NodeRuntime
    private let logger: Logger
    /// Why this server does not follow the Services.
    private(set) var failure: String?
    private var writes: ServiceWrites = ServiceWrites()
    private var outages: ServiceOutages = ServiceOutages()
    /// When this server may next list the objects again because its list seems to be outdated.
    private var earliestRelist: ContinuousClock.Instant = .now

    private static let checkInterval: Duration = .seconds(5)
    /// Lets another load balancer claim a new Service.
    private static let claimDelay: Duration = .seconds(2)
    /// Servers with different zones never agree, and must not list again all the time.
    private static let relistInterval: Duration = .seconds(60)

    init(runtime: NodeRuntime, access: DatastoreAccess, logger: Logger) {
        (self.runtime, self.access, self.logger) = (runtime, access, logger)
    }

    var outcomes: [ServiceOutcome] { writes.outcomes }
    var downServices: [String] { outages.down }

    func run() async throws {
        var pause = Self.checkInterval
        while true {
            try await Task.sleep(for: failure == nil ? .seconds(2) : pause)
            guard let address = await runtime.read({ $0.serviceEnvironment == nil ? nil : $0.ipv4 })
            else {
                (failure, writes) = (nil, ServiceWrites())
                outages = ServiceOutages()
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

    /// Returns when the watcher's certificate is due for renewal, or the objects must be listed again.
    private func watchServices(with watcher: KubernetesWatcher) async throws {
        let inbox = Inbox()
        let publisher = await runtime.read { $0.servicePublisher }
        try await withThrowingTaskGroup(of: Void.self) { group in
            defer {
                watcher.stop()
                group.cancelAll()
            }
            for resource in KubernetesWatcher.Resource.allCases {
                group.addTask {
                    try await runBlocking { () throws(HostFailure) in
                        try watcher.watch(resource) {
                            (list: WatchedList<ServiceObject>, hasChanged) in
                            inbox.contents.withLock {
                                $0.objects[resource] = list.objects
                                $0.revision = max($0.revision, list.revision)
                                $0.hasChanged = $0.hasChanged || hasChanged
                            }
                            if hasChanged { inbox.wakeups.continuation.yield() }
                        }
                    }
                }
            }
            group.addTask { try await self.reconcile(inbox, watcher, publisher) }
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

    private func reconcile(_ inbox: Inbox, _ watcher: KubernetesWatcher, _ first: ServicePublisher)
        async throws
    {
        var publisher = first
        var last: (environment: ServicePlan.Environment, services: [MeshService])?
        var outdatedSince: ContinuousClock.Instant?
        for await _ in inbox.wakeups.stream {
            guard let environment = await runtime.read({ $0.serviceEnvironment }) else { return }
            guard let contents = inbox.take() else { continue }
            if contents.hasChanged || last?.environment != environment {
                let plan = ServicePlan(
                    ServicePlan.Objects(contents.objects), in: environment, claims: writes.claims)
                writes.adopt(plan)
                outages.update(plan.unready, at: SystemClock.boot())
                last = (environment, plan.services)
            }
            publisher.revision = contents.revision
            let isCurrent: Bool
            // An unchanged plan is published too, in case the ledger has changed.
            (isCurrent, publisher) = await runtime.perform { [publisher, last] node in
                var publisher = publisher
                return (node.publish(services: last?.services ?? [], with: &publisher), publisher)
            }
            failure = nil
            if isCurrent {
                outdatedSince = nil
                if try await write(watcher) { inbox.wakeups.continuation.yield() }
            } else if let since = outdatedSince {
                guard ContinuousClock.now < max(since + Self.checkInterval, earliestRelist) else {
                    earliestRelist = .now + Self.relistInterval
                    return
                }
            } else {
                outdatedSince = .now
            }
            for service in outages.due(at: SystemClock.boot()) {
                let hasPods = await access.hasPods(
                    in: service.namespace, matching: service.selector)
                outages.record(hasPods, for: service, at: SystemClock.boot())
            }
            // Every member receives each change, so a burst is published in batches.
            try await Task.sleep(for: .milliseconds(500))
        }
    }

    /// Sends the next batch of changes, or else of Events, and returns whether there was any.
    private func write(_ watcher: KubernetesWatcher) async throws -> Bool {
        let changes = writes.dueChanges(at: SystemClock.boot())
        if changes.contains(where: \.isTentative) { try await Task.sleep(for: Self.claimDelay) }
        for change in changes {
            let response = try await runBlocking { () throws(HostFailure) in
                try watcher.perform(change)
            }
            writes.record(response, to: change, at: SystemClock.boot())
            guard response == .accepted, case .deleteCompanion = change.action else { continue }
            logger.info("deleted the companion \(change.subject.label), which is not needed")
        }
        guard changes.isEmpty else { return true }
        let events = writes.takeEvents(at: SystemClock.boot())
        for outcome in events {
            try await runBlocking { () throws(HostFailure) in try watcher.report(outcome) }
        }
        return !events.isEmpty
    }
}

extension ServicePlan.Objects {
    fileprivate init(_ lists: [KubernetesWatcher.Resource: [String: ServiceObject]]) {
        self.init()
        for (resource, list) in lists {
            switch resource {
            case .services: services = Array(list.values)
            case .endpointSlices: slices = Array(list.values)
            case .ingresses: ingresses = Array(list.values)
            case .gateways: gateways = Array(list.values)
            case .httpRoutes: routes = Array(list.values)
            }
        }
    }
}
