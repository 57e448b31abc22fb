import AdminLog
import ClusterControl
import Ledger
import Membership
import MeshBase
import NetAddress

/// Forgets machines that are gone. Each node decides from its own view of their liveness.
///
/// 1. A machine can be forgotten if it declares itself ephemeral or a `forget` entry covers it.
/// 2. Once it is absent, it leaves the member table, which removes its DNS names, routes and
///    address claim, and its ledger entries are hidden (Records+Forgetting).
/// 3. An ephemeral node's entries are also erased, because there is no limit to such nodes.
/// 4. Forgetting is no revocation: a hello or a report that the machine is alive admits it again.
///    The machine then confirms the `forget` entry in its facts, a write that the entry does not cover.
struct Forgetting: Sendable {
    struct Machine: Sendable {
        let id: NodeID
        let cause: ForgetCause
        let candidates: [SocketAddress]
    }

    /// When the next absent machine has been gone long enough.
    private(set) var deadline: BootInstant?
    /// Unless this node follows its peers, new nodes pass an ephemeral node's entries on to each
    /// other, and each starts another grace period.
    var forgottenByPeers: Set<NodeID> = []
    /// Whether an absent machine is kept only because the datastore lists it.
    private(set) var sparesListedMachines = false
    /// The stored ledger may have many ephemeral nodes that are long gone.
    private var isStarting = true
    /// Until a ready server's member list arrives, the list in use depends on which machines are
    /// known. Without a pause, forgetting and recalling a former server could alternate forever.
    private var pausedUntil: BootInstant = .zero

    /// - Returns: the machines to forget now.
    mutating func update(
        _ peering: Peering, _ records: Records, _ log: AdminState,
        _ cluster: ClusterCoordinator, _ context: inout StepContext
    ) -> [Machine] {
        defer { (isStarting, forgottenByPeers) = (false, []) }
        (deadline, sparesListedMachines) = (nil, false)
        for machine in records.retired.sorted() {
            if isListed(machine, records, cluster) {
                pausedUntil = context.now.boot + MemberSearchSchedule.interval
                records.recall(machine, &context)
            } else if cause(for: machine, peering, records, log) == nil {
                records.recall(machine, &context)
            }
        }
        var forgotten: [Machine] = []
        for machine in peering.ephemeral.union(log.forgotten.keys).union(forgottenByPeers)
            .sorted()
        {
            guard let member = peering.known[machine], !member.isPresent,
                let cause = cause(for: machine, peering, records, log)
            else { continue }
            guard !isListed(machine, records, cluster) else {
                sparesListedMachines = true
                continue
            }
            let mayReturn = member.state == .unknown && records.ledger.isHeard(machine)
            let followsPeer =
                cause == .ephemeral && forgottenByPeers.contains(machine) && !mayReturn
            if !isStarting, !followsPeer {
                var due = member.lastPresent + gracePeriod(of: member, cause, mayReturn: mayReturn)
                if cause == .retired { due = max(due, pausedUntil) }
                guard due <= context.now.boot else {
                    deadline = earlier(deadline, due)
                    continue
                }
                context.log(.notice, "forgot member \(peering.label(of: machine))")
            }
            forgotten.append(Machine(id: machine, cause: cause, candidates: member.candidates))
        }
        return forgotten
    }

    /// The address is in the datastore's certificates until its removal. A lost founder's own
    /// member list is never updated, so the current list must agree. A new server may have the address.
    private func isListed(_ machine: NodeID, _ records: Records, _ cluster: ClusterCoordinator)
        -> Bool
    {
        guard let record = records.record(of: machine), let ipv4 = record.ipv4 else { return false }
        return record.priority > .requested && cluster.lists(machine, at: ipv4)
            && cluster.view.members.contains { $0.ipv4 == ipv4 && $0.mayBelong(to: machine) }
    }

    /// Why the machine is forgotten while it is absent and not listed; `nil` if it is not.
    private func cause(
        for machine: NodeID, _ peering: Peering, _ records: Records, _ log: AdminState
    ) -> ForgetCause? {
        // A peer may have erased the facts of an ephemeral node just after it sent the certificate.
        let isErasedByPeer =
            forgottenByPeers.contains(machine)
            && peering.known[machine].map { $0.record == nil && $0.facts[.release] == nil }
                == true
        // New nodes need a voter's certificate to verify the bootstrap, so it is never erased.
        if peering.ephemeral.contains(machine) || isErasedByPeer,
            peering.known[machine]?.certificate.roles.contains(.voter) == false
        {
            return .ephemeral
        }
        let version = records.ledger.version(of: machine)
        return log.isForgotten(machine, version: version) ? .retired : nil
    }

    private func gracePeriod(of member: Member, _ cause: ForgetCause, mayReturn: Bool) -> Duration {
        switch (cause, member.state) {
        // Long enough to gossip the departure.
        case (.ephemeral, .left): .seconds(10)
        // Outlasts a brief network failure.
        case (.ephemeral, .dead): .seconds(60)
        case (.ephemeral, _): Peering.discoveryTimeout
        case (.retired, _): mayReturn ? MemberSearchSchedule.interval : .zero
        }
    }
}
