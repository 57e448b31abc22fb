import AdminLog
import Ledger
import Membership
import MeshBase

/// When to look for machines to forget.
struct ForgettingSchedule: Sendable {
    /// Whether the current input may have changed which machines are forgotten.
    var isStale = false
    /// When the next absent machine has been gone long enough.
    var deadline: BootInstant?
}

/// Forgets machines that are gone. Each node decides from its own view of their liveness.
///
/// 1. A machine can be forgotten if it declares itself ephemeral or a `forget` entry covers it.
/// 2. Once it is absent, it leaves the member table, which removes its DNS names, routes and
///    address claim, and its ledger entries are hidden (Records+Forgetting).
/// 3. An ephemeral node's entries are also erased, because there is no limit to such nodes.
/// 4. Forgetting is no revocation: a hello or a report that the machine is alive admits it again.
///    The machine then confirms the `forget` entry in its facts, a write that the entry does not cover.
extension Node {
    mutating func forgetIfDue(at now: Now, into actions: inout [NodeAction]) {
        guard forgetting.isStale || forgetting.deadline.map({ $0 <= now.boot }) == true else {
            return
        }
        step(at: now, into: &actions) { $0.updateForgotten() }
    }

    /// - Parameter isStarting: forgets all ephemeral nodes, because the stored ledger may have many
    ///   that are long gone.
    mutating func updateForgotten(isStarting: Bool = false) {
        forgetting = ForgettingSchedule()
        let retired = adminLog.state.forgotten
        for machine in records.retired.sorted() where forgetCause(of: machine) == nil {
            records.recall(machine, &context)
        }
        for machine in membership.ephemeral.union(retired.keys).sorted() {
            guard let member = members[machine], !member.isPresent,
                let cause = forgetCause(of: machine)
            else { continue }
            let due = member.lastPresent + gracePeriod(of: member, cause)
            if isStarting || due <= context.now.boot {
                forget(machine, cause, isLogged: !isStarting)
            } else {
                forgetting.deadline = earlier(forgetting.deadline, due)
            }
        }
        eraseForgotten()
    }

    /// Follows a peer that has forgotten an ephemeral node. Otherwise new nodes would pass its
    /// entries on to each other, each starting another grace period.
    mutating func peerForgot(_ machine: NodeID) {
        guard let member = members[machine], !member.isPresent,
            member.state != .unknown || !records.ledger.isHeard(machine),
            forgetCause(of: machine) == .ephemeral
        else { return }
        forget(machine, .ephemeral, isLogged: false)
        eraseForgotten()
    }

    /// Why the machine is forgotten while it is absent; `nil` if it is not.
    private func forgetCause(of machine: NodeID) -> ForgetCause? {
        // The address is in the datastore's certificates until `cluster remove`.
        if let record = records.record(of: machine), let ipv4 = record.ipv4,
            record.priority > .requested, cluster.coordinator.lists(machine, at: ipv4)
        {
            return nil
        }
        // New nodes need a voter's certificate to verify the bootstrap, so it is never erased.
        if membership.ephemeral.contains(machine),
            members[machine]?.certificate.roles.contains(.voter) == false
        {
            return .ephemeral
        }
        let version = ledgerVersion(of: machine)
        return adminLog.state.isForgotten(machine, version: version) ? .retired : nil
    }

    private func gracePeriod(of member: Member, _ cause: ForgetCause) -> Duration {
        switch (cause, member.state) {
        // Long enough to gossip the departure.
        case (.ephemeral, .left): .seconds(10)
        // Outlasts a brief network failure.
        case (.ephemeral, .dead): .seconds(60)
        case (.ephemeral, _): Members.discoveryTimeout
        // The machine may be returning.
        case (.retired, .unknown) where records.ledger.isHeard(member.certificate.nodeID):
            Members.searchInterval
        case (.retired, _): .zero
        }
    }

    private mutating func forget(_ machine: NodeID, _ cause: ForgetCause, isLogged: Bool) {
        if isLogged { context.log(.notice, "forgot member \(membership.label(of: machine))") }
        // After a partition, its multicast DNS records may be unchanged and still cached.
        let addresses = members[machine]?.candidates ?? []
        reachability.localDiscovery?.rediscover(at: addresses)
        membership.forget(machine, &context)
        if cause == .ephemeral { trust.firstContacts.remove(machine) }
        records.hide(machine, cause, at: context.now.boot)
        routes.reconsider(settings, at: context.now.boot)
    }

    private mutating func eraseForgotten() {
        guard records.ledger.hasForgottenOwners else { return }
        let hasOlderMember = members.contains { machine, member in
            member.isPresent && member.facts.release < .hasAdminLog
                && !membership.ephemeral.contains(machine)
        }
        records.setErasesForgotten(!hasOlderMember, &context)
    }
}

extension Members {
    /// The capability bit of an ephemeral node. Its facts also report this, but it may stop before
    /// they arrive.
    static let isEphemeral: UInt32 = 1 << 12

    /// Records what a member has declared, in its signed facts or its signed introduction.
    mutating func setEphemeral(_ isEphemeral: Bool, _ member: NodeID) {
        if isEphemeral, known[member] != nil {
            ephemeral.insert(member)
        } else {
            ephemeral.remove(member)
        }
    }
}
