import ClusterModel
import FoundationEssentials
import HTTPAPI
import LinuxIO
import Logging
import MeshBase
import MeshNode
import Runtime

/// With `keep-backups`, fetches an encrypted backup from a server every 12 hours, verifies its
/// copies, and publishes the age of the newest.
package actor BackupKeeper: Service {
    private let node: RunningNode
    private let logger: Logger
    private var state: BackupReport.State = .working
    private var lastProblem: String = ""
    private var lastSeries: String?
    private var audit: BackupAudit = BackupAudit()
    private var auditAt: ContinuousClock.Instant = .now
    private var retryAt: ContinuousClock.Instant = .now
    private var backoff: Duration = .zero

    /// How soon a change of the option takes effect.
    private static let checkInterval: Duration = .seconds(5)
    /// How soon a file that has changed is noticed.
    private static let auditInterval: Duration = .seconds(15)
    private static let backoffRange: ClosedRange<Duration> = .seconds(5)...Duration.seconds(300)
    /// Several keepers share the backup that a server wrote for the first of them.
    private static let sharedAge: UInt64 = 600
    /// Twice etcd's largest recommended database.
    private static let sizeLimit: Int = 16 << 30

    package init(_ node: RunningNode, logger: Logger) { (self.node, self.logger) = (node, logger) }

    package func run() async {
        var isPublished = true
        while (try? await Task.sleep(for: Self.checkInterval)) != nil {
            let isOn = node.runtime.options.keptBackups > 0
            if isOn {
                await refresh()
            } else if isPublished {
                await withdrawReport()
            }
            isPublished = isOn
        }
    }

    private func withdrawReport() async {
        reset()
        let own = await node.runtime.read { $0.configuration.identity.node }
        guard await node.runtime.clusterFacts(BackupReport.key).contains(where: { $0.owner == own })
        else { return }
        await node.runtime.publish(BackupReport.key, BackupReport(.off).encoded)
    }

    private func reset() {
        state = .working
        lastProblem = ""
        backoff = .zero
        retryAt = .now
    }

    private func refresh() async {
        let (series, servers) = await node.runtime.read { ($0.backups.series, $0.backups.servers) }
        if let series, series != lastSeries {
            // The failures of a lost cluster must not delay the first backup of the next one.
            reset()
            lastSeries = series
        }
        if await node.backupObservations.takeRetryRequest(), state != .working { retryAt = .now }
        guard min(retryAt, auditAt) <= .now else { return }
        let store = await node.runtime.backups
        if auditAt <= .now {
            audit = await audit.repeated(on: store, logger: logger)
            auditAt = .now + Self.auditInterval
        }
        if let series, await isDue(in: series, store) {
            if retryAt <= .now, !servers.isEmpty { await fetch(from: servers, into: store) }
        } else if series != nil {
            reset()
            retryAt = auditAt
        }
        await publishReport(on: store)
    }

    private func isDue(in series: String, _ store: BackupStore) async -> Bool {
        await node.backupObservations.clock.isDue(
            after: store.backups.last?.id, in: series, at: SystemClock.now())
    }

    private func publishReport(on store: BackupStore) async {
        let all = store.all
        let newest = all.last { !$0.isDamaged }?.id
        let report = BackupReport(
            state, newest: newest?.createdUnixSeconds, series: newest?.series,
            damagedCopies: all.count(where: \.isDamaged))
        await node.runtime.publish(BackupReport.key, report.encoded)
    }

    private func fetch(from servers: [NodeID], into store: BackupStore) async {
        do throws(BackupFailure) {
            if let id = try await transfer(from: servers, into: store) {
                logger.info("stored the backup \(id) in \(store.path)")
            }
            reset()
            retryAt = .now + .seconds(60)
        } catch {
            guard !Task.isCancelled else { return }
            state = error.state
            let problem = "\(error.error.message); \(error.error.fix)"
            if problem != lastProblem { logger.warning("cannot fetch a backup: \(problem)") }
            lastProblem = problem
            // A denied request costs the server nothing, and the grant should work at once.
            let limit =
                state == .denied ? Self.backoffRange.lowerBound * 2 : Self.backoffRange.upperBound
            backoff = min(max(backoff * 2, Self.backoffRange.lowerBound), limit)
            retryAt = .now + backoff
        }
    }

    /// Continues an interrupted transfer if a server still has that file.
    ///
    /// - Returns: `nil` if no backup is due by the server's clock.
    private func transfer(from servers: [NodeID], into store: BackupStore)
        async throws(BackupFailure) -> BackupID?
    {
        var failure: BackupFailure?
        if let id = store.unfinished {
            for server in servers {
                do throws(BackupFailure) {
                    return try await download(id, from: server, into: store)
                } catch {
                    if error.state == .diskFull { throw error }
                    if error.error.kind != .notFound { failure = error }
                }
            }
            if let failure { throw failure }
            store.discard(store.part(id))
        }
        for server in servers where store.unfinished == nil && failure?.state != .diskFull {
            do throws(BackupFailure) {
                let saved = try await ask(SaveBackup(maxAgeSeconds: Self.sharedAge), on: server)
                guard let id = BackupID(saved.id) else { throw Self.invalidResponse }
                await node.backupObservations.observe(offer: id)
                guard !store.backups.contains(where: { $0.id == id }) else { return id }
                guard await isDue(in: id.series, store) else { return nil }
                if state == .denied {
                    // A large transfer takes hours.
                    state = .working
                    await publishReport(on: store)
                }
                return try await download(id, from: server, into: store)
            } catch {
                failure = error
            }
        }
        throw failure ?? Self.invalidResponse
    }

    private func download(_ id: BackupID, from server: NodeID, into store: BackupStore)
        async throws(BackupFailure)
        -> BackupID
    {
        let (file, limit) = (store.part(id), node.backupLimit)
        let offset = try await store.attempt { try $0.append([], to: file) }
        let download = BackupDownload(of: "\(id)", isRemote: true) { [node] request in
            try await node.call(server, request)
        }
        do {
            try await download.run(from: offset) { @Sendable bytes in
                let size = try await store.attempt { try $0.append(bytes, to: file) }
                guard size <= Self.sizeLimit else { throw Self.invalidResponse }
            }
        } catch let failure as BackupFailure {
            // The rest of the node needs the space more.
            store.discard(file)
            throw failure
        } catch {
            throw (error as? APIError).map(BackupFailure.init(ofCall:)) ?? Self.invalidResponse
        }
        let isWhole = try await store.attempt {
            guard
                try $0.identify(file, createdUnixSeconds: id.createdUnixSeconds, series: id.series)
                    == id
            else {
                $0.discard(file)
                return false
            }
            try $0.commit(file, as: id, keeping: limit)
            return true
        }
        guard isWhole else {
            throw BackupFailure(
                state: .failing,
                error: APIError(
                    .unavailable, "the copy is damaged", fix: "the node fetches it again"))
        }
        return id
    }

    private static let invalidResponse: BackupFailure = BackupFailure(
        state: .failing,
        error: APIError(
            .unavailable, "the server's response is invalid", fix: "check the server's log"))

    private func ask<Action: NodeOperation & Encodable>(_ operation: Action, on server: NodeID)
        async throws(BackupFailure) -> Action.Answer where Action.Answer: Decodable
    {
        let body = (try? JSONEncoder().encode(operation)) ?? Data()
        let request = APIRequest(
            method: "POST", target: String(Action.route.description.drop { $0 != "/" }),
            body: Array(body))
        let response: [UInt8]
        do throws(APIError) {
            response = try await node.call(server, request)
        } catch {
            throw BackupFailure(ofCall: error)
        }
        guard let answer = try? JSONDecoder().decode(Action.Answer.self, from: Data(response))
        else {
            throw Self.invalidResponse
        }
        return answer
    }
}
