import ClusterHost
import ClusterPlan
import HTTPAPI
import Logging
import MeshBase
import MeshNode
import NetAddress
import Runtime

/// Executes ``RestoreRun`` and ``RestoreStep`` for any ``DatastoreRestore``. Requests and responses
/// are ledger entries, so they also reach a server that comes back later.
package actor RestoreService: Service {
    let runtime: NodeRuntime
    let host: DatastoreAccess
    let logger: Logger
    /// The restore that was started on this machine.
    var current: RestoreRun?
    /// The request last published to the other servers; only its phase changes.
    var order: ClusterRestoreRequest?
    /// The other server's restore that had stopped the datastore when this one started.
    var heldFor: RestoreCheckpoint?
    /// Whether a request is being validated.
    var isChecking = false
    private var seenRevision: UInt64?
    /// The number of the restore for which this process has stopped the datastore.
    private var heldNumber: UInt32?

    init(
        runtime: NodeRuntime, host: DatastoreAccess, logger: Logger
    ) {
        self.runtime = runtime
        self.logger = logger
        self.host = host
    }

    /// A request is noticed within two seconds. A restore in progress polls more often.
    private var interval: Duration { current?.isOver ?? true ? .seconds(2) : .milliseconds(500) }

    package func run() async throws {
        await recoverAfterCrash()
        while true {
            await look()
            do {
                try await Task.sleep(for: interval)
            } catch {
                return
            }
        }
    }

    private func look() async {
        let revision = await runtime.ledgerRevision(after: nil, timeout: .zero)
        // Ignore other servers' requests while the local data is being reset.
        if revision != seenRevision, current?.stage != .resetting {
            seenRevision = revision
            await handlePeerRequests()
        }
        await advance()
    }

    func facts(_ key: String) async -> [ClusterFactEntry] { await runtime.clusterFacts(key) }

    func publish(_ key: String, _ value: [UInt8]) async {
        await runtime.publish(key, value, logger)
    }

    func remember(_ note: RestoreCheckpoint) {
        do throws(HostFailure) {
            try host.remember(note)
        } catch {
            logger.error("\(error)")
        }
    }

    // MARK: - Requests from other servers

    private func handlePeerRequests() async {
        let own = await runtime.status().id
        for fact in await facts(RestoreKey.order) where fact.owner != own {
            guard let order = try? ClusterRestoreRequest(decoding: fact.value) else { continue }
            let owner = fact.owner
            let step = RestoreStep.next(
                order, of: owner, note: host.note, node: own, cluster: host.cluster)
            guard step != .ignore else { continue }
            guard host.isOfServer(order, owner: owner) else {
                logger.warning(
                    "ignoring a restore request from \(owner.short), which is not a server")
                continue
            }
            await handleRequest(step, order, of: owner)
        }
    }

    private func handleRequest(
        _ step: RestoreStep, _ order: ClusterRestoreRequest, of owner: NodeID
    ) async {
        let name = await runtime.status().names[owner] ?? owner.short
        var note = RestoreCheckpoint(number: order.number, restorer: owner, stage: .held)
        do throws(HostFailure) {
            switch step {
            case .ignore: return
            case .hold:
                await yieldToRestore(to: name)
                let answer = { (state: ClusterRestoreResponse.State) in
                    ClusterRestoreResponse(restorer: owner, number: order.number, state: state)
                        .encoded
                }
                if heldNumber != order.number {
                    logger.warning("stopping the datastore: \(name) is restoring the cluster")
                    await publish(RestoreKey.answer, answer(.stopping))
                    try await host.pause(
                        DatastorePause(
                            .held,
                            reason: "the datastore is stopped while \(name) restores the cluster; "
                                + "if \(name) is lost, run "
                                + "`edgevpn-swift cluster restore --without \(name)` here"))
                    try host.remember(note)
                    heldNumber = order.number
                }
                await publish(RestoreKey.answer, answer(.stopped))
            case .join:
                await yieldToRestore(to: name)
                logger.warning(
                    "\(name) restored the cluster; moving the local data to a backup directory")
                try await host.pause(
                    DatastorePause(.outdated, reason: "the cluster was restored on \(name)"))
                note.stage = .joined
                try host.remember(note)
            case .resume:
                logger.notice("the restore on \(name) was canceled; restarting the datastore")
                host.resume()
                note.stage = .resumed
                try host.remember(note)
            }
        } catch {
            logger.error("\(error)")
        }
    }

    private func yieldToRestore(to name: String) async {
        if current?.yieldToRestore(to: name) == .cancel { await announce(.cancelled) }
    }

    /// Publishes the phase of this machine's restore to the other servers.
    func announce(_ phase: ClusterRestoreRequest.Phase) async {
        guard var order else { return }
        order.phase = phase
        self.order = order
        await publish(RestoreKey.order, order.encoded)
    }
}
