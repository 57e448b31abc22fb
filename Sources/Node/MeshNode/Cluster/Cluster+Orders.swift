import Bootstrap
import ClusterModel
import Ledger
import MeshBase

/// Publishes the owner's orders and the servers' objections in the ledger, and reads those of others.
extension Cluster {
    /// These sort before the decisions, so that they are read first at startup.
    private static let appointmentPrefix: String = "appointment/"
    private static let choicePrefix: String = "choice/"
    private static let resetPrefix: String = "reset/"
    /// Sorts before the founder's appointment, which it may void.
    private static let supersessionKey: String = appointmentPrefix + "cluster"
    static let objectionKey: String = "objection"

    func publish(_ reset: BootstrapReset, _ context: inout StepContext) {
        context.log(
            .warning,
            "the bootstrap was reset with the admin key; starting generation \(reset.generation)")
        let key = "\(Cluster.resetPrefix)\(reset.generation)"
        context.publishFact(key, reset.encoded)
        context.emit(.bootstrapChosen)
    }

    func publish(_ choice: SplitBrainChoice, _ context: inout StepContext) {
        context.log(
            .warning,
            "an operator chose to keep the cluster that \(choice.founder.short) bootstrapped")
        let key = "\(Cluster.choicePrefix)\(choice.generation)"
        context.publishFact(key, choice.encoded)
        // A certificate that was rejected as conflicting may be valid now.
        context.emit(.bootstrapChosen)
    }

    func publish(_ appointment: Appointment, _ context: inout StepContext) {
        let (node, generation) = (appointment.node.short, appointment.generation)
        let event =
            switch appointment.duty {
            case .bootstrap: "appointed \(node) to bootstrap a new cluster"
            case .rebuild: "appointed \(node) to rebuild the cluster from a backup"
            case .adopt: "appointed \(node) to adopt its K3s"
            case .leaseVoter: "appointed \(node) as the first of new lease voters"
            case .endorsement: "endorsed the cluster's bootstrap"
            }
        context.log(.notice, "the owner key \(event) (generation \(generation))")
        // A node keeps only the newest of each kind.
        let kind = appointment.duty.isFounder ? "founder" : "\(appointment.duty.rawValue)"
        context.publishFact(Cluster.appointmentPrefix + kind, appointment.encoded)
        context.emit(.bootstrapChosen)
    }

    mutating func publish(_ statement: Supersession, _ context: inout StepContext) {
        context.publishFact(Cluster.supersessionKey, statement.encoded)
        guard statement.kind == .choice else { return }
        maintenance.restore?.historiesChanged()
        context.log(
            .notice,
            "the owner key chose the cluster of generation \(statement.successor.generation)")
        context.emit(.bootstrapChosen)
    }

    func publish(_ objection: Objection?, _ context: inout StepContext) {
        context.publishFact(Cluster.objectionKey, objection?.encoded ?? [])
    }

    mutating func historyChanged(
        of server: NodeID, to value: [UInt8]?, _ context: inout StepContext
    ) {
        let previous = histories.facts[server]?.history
        histories.store(value, of: server)
        let current = histories.facts[server]?.history
        if previous?.mark != current?.mark || previous?.starts != current?.starts {
            maintenance.restore?.historiesChanged()
        }
        context.revisions.datastore &+= 1
    }

    /// The keys of this node's entries that belong to a cluster that the owner has discarded.
    func voidKeys(in entries: [LedgerEntry]) -> [String] {
        entries.filter { entry in
            guard entry.owner == node else { return false }
            if Cluster.isOrder(entry) {
                return (try? BootstrapOrder(decoding: entry.value)).map(bootstrapping.isVoid)
                    == true
            }
            return Cluster.isDecision(entry)
                && (try? DecisionCertificate(decoding: entry.value).statement)
                    .map(bootstrapping.isSuperseded) == true
        }.map(\.key)
    }

    /// The nodes that have republished an order for a later generation, and so follow it.
    func followersOfLaterOrders(in entries: [LedgerEntry]) -> Set<NodeID> {
        let later = entries.filter { entry in
            guard Cluster.isOrder(entry), let order = try? BootstrapOrder(decoding: entry.value)
            else { return false }
            return order.begunBootstrap?.generation ?? 0 > bootstrapping.generation
                && !bootstrapping.isVoid(order)
        }
        return Set(later.map(\.owner))
    }

    static func isOrder(_ entry: LedgerEntry) -> Bool {
        [resetPrefix, choicePrefix, appointmentPrefix].contains(where: entry.key.hasPrefix)
    }

    mutating func readOrder(_ entry: LedgerEntry, _ context: inout StepContext) {
        // The record has this node's own reset, but not all of its appointments.
        let isRecorded = entry.owner == node && !entry.key.hasPrefix(Cluster.appointmentPrefix)
        guard !entry.isTombstone, !isRecorded else { return }
        do throws(DecodingFailure) {
            stepBootstrap(.order(try BootstrapOrder(decoding: entry.value)), &context)
        } catch {
            context.drop("founding \(BootstrapDropReason.malformed(error))")
        }
    }

    func rereadOrders(in entries: [LedgerEntry], _ context: inout StepContext) {
        for entry in entries where Cluster.isOrder(entry) { context.emit(.entry(entry)) }
    }

    /// Accepts orders only from the current owner, and rereads the published ones. A
    /// node that awaits its configured owner no longer trusts the pinned one.
    mutating func adoptOwner(
        _ rules: MembershipRules, rereading entries: [LedgerEntry], _ context: inout StepContext
    ) {
        guard rules.isAwaitingOwner || rules.keptObjects != nil else { return }
        let owner = rules.isAwaitingOwner ? nil : rules.state.owner
        stepBootstrap(.owner(owner, keeping: rules.keptObjects?.sorted() ?? []), &context)
        rereadOrders(in: entries, &context)
    }

    /// The orders in effect. Any member can publish others, and a transfer that listed
    /// those would give them the owner's authority.
    func appliedOrders(in entries: [LedgerEntry], owner: NodeID) -> [[UInt8]] {
        let orders = entries.filter(Cluster.isOrder)
        return orders.filter { $0.owner == node }.map(\.value)
            + Set(orders.map(\.value)).filter { bootstrapping.isPastReset($0, signedBy: owner) }
    }

    /// Ends the objections of servers that are no longer members.
    mutating func dropObjections(besides members: [NodeID: Member], _ context: inout StepContext) {
        for server in bootstrapping.objectingServers.keys.sorted()
        where server != node && members[server] == nil {
            stepBootstrap(.objection(nil, from: server), &context)
        }
    }
}
