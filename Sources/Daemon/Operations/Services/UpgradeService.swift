import ClusterHost
import ClusterPlan
import HTTPAPI
import LinuxIO
import Logging
import MeshBase
import MeshNode
import NetAddress
import Runtime

/// Executes ``UpgradeRun`` on the machine where `cluster upgrade` was run, and handles its requests
/// on every machine.
package actor UpgradeService: Service {
    let runtime: NodeRuntime
    let host: DatastoreAccess
    let logger: Logger
    var current: UpgradeRun?
    var order: ClusterUpgradeRequest?
    /// The session of the upgrade lease.
    var session: UInt64 = 0
    var isChecking = false
    private var seenRevision: UInt64?
    /// The request that this process is handling or has responded to.
    private var answered: (number: UInt64, phase: ClusterUpgradeRequest.Phase)?

    /// How long K3s may take to become ready again; shorter than the coordinator's timeout.
    private static let readyTimeout = Duration.seconds(840)

    package init(runtime: NodeRuntime, host: DatastoreAccess, logger: Logger) {
        self.runtime = runtime
        self.host = host
        self.logger = logger
    }

    package func run() async throws {
        await closeInterruptedUpgrade()
        while true {
            await look()
            let isBusy = current.map { !$0.isOver } ?? false
            do {
                try await Task.sleep(for: isBusy ? .milliseconds(500) : .seconds(2))
            } catch {
                return
            }
        }
    }

    private func look() async {
        let revision = await runtime.ledgerRevision(after: nil, timeout: .zero)
        if revision != seenRevision {
            seenRevision = revision
            await handleRequest()
        }
        await advance()
    }

    // MARK: - Handling upgrade requests

    private func handleRequest() async {
        let status = await runtime.status()
        let own = status.id
        let last = await runtime.clusterFacts(ClusterUpgradeResponse.key).first { $0.owner == own }
            .flatMap { try? ClusterUpgradeResponse(decoding: $0.value) }
        for fact in await runtime.clusterFacts(ClusterUpgradeRequest.key) {
            guard let order = try? ClusterUpgradeRequest(decoding: fact.value),
                order.phase == .check || order.phase == .replace && order.target == own
            else { continue }
            let key = (number: order.number, phase: order.phase)
            if let answered, answered == key { continue }
            if let last, (last.number, last.phase) == key, last.state != .working { continue }
            guard await isOfServer(order, fact.owner) else { continue }
            // A request from a dead machine may be older than the K3s that is installed now.
            guard status.aliveNodes.contains(fact.owner) else {
                seenRevision = nil
                continue
            }
            answered = key
            // Not awaited: K3s may take minutes to start.
            Task { await self.executeUpgradeStep(order) }
            return
        }
    }

    /// Whether a server sent the request. Servers verify it with their shared secret, and agents by
    /// the sender's address.
    private func isOfServer(_ order: ClusterUpgradeRequest, _ owner: NodeID) async -> Bool {
        if let proof = try? host.proof(of: order, owner: owner) { return proof == order.proof }
        let status = await runtime.status()
        guard let address = status.peers.first(where: { $0.id == owner })?.ipv4 else {
            return false
        }
        return host.servers.contains(address)
    }

    private func executeUpgradeStep(_ order: ClusterUpgradeRequest) async {
        var answer = ClusterUpgradeResponse(
            number: order.number, phase: order.phase, state: .working)
        await runtime.publish(ClusterUpgradeResponse.key, answer.encoded, logger)
        do throws(HostFailure) {
            answer.text = try await runBlocking { [host] () throws(HostFailure) -> String in
                if order.phase == .replace {
                    return try host.replace(with: order.path, hash: order.hash).text
                }
                return try host.check(order.path, expecting: order.hash).version.text
            }
            if order.phase == .replace {
                logger.notice("installed K3s \(answer.text); restarting it")
                try await host.restart(reason: "K3s was replaced by \(answer.text)")
                try await waitUntilReady()
            }
            answer.state = .done
        } catch {
            logger.warning("K3s upgrade failed: \(error)")
            answer.state = .failed
            answer.text = error.description
        }
        await runtime.publish(ClusterUpgradeResponse.key, answer.encoded, logger)
    }

    private func waitUntilReady() async throws(HostFailure) {
        let end = SystemClock.boot() + UpgradeService.readyTimeout
        let own = await runtime.status().id
        while SystemClock.boot() < end {
            try? await Task.sleep(for: .seconds(2))
            guard await readyMachines().contains(own) else { continue }
            if host.cluster == nil { return }
            let isReady = try? await runBlocking { [host] () throws(HostFailure) in
                host.isReady
            }
            if isReady == true { return }
        }
        throw HostFailure("K3s did not become ready: \(await runtime.status().cluster.reason)")
    }

    /// Returns the live machines that report their datastore as ready.
    func readyMachines() async -> Set<NodeID> {
        let alive = await runtime.status().aliveNodes
        let facts = await runtime.clusterFacts(ClusterFactKey.role)
        return Set(
            facts.filter { fact in
                alive.contains(fact.owner)
                    && (try? RoleFact(decoding: fact.value))?.isReady == true
            }.map(\.owner))
    }
}

extension NodeStatus {
    /// This machine and the members that are alive.
    fileprivate var aliveNodes: Set<NodeID> {
        Set(peers.filter { $0.state == .alive }.map(\.id) + [id])
    }
}
