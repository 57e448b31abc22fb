import Cryptography
import MeshBase

/// Refreshes the roster's evidence. A machine that has just lost power counts as online until the
/// failure detector has decided, which takes a minute or more on a node that is cut off.
struct RollCall: Sendable {
    /// The machines that have yet to respond, and when they stop counting as online.
    private var pending: [NodeID: BootInstant] = [:]
    /// These are pinged until they respond or are declared dead.
    private(set) var unresponsive: Set<NodeID> = []
    private(set) var lastResponses: [NodeID: BootInstant] = [:]
    private(set) var deadline: BootInstant?

    static let pingID: UInt32 = .max - 1
    private static let interval: Duration = .seconds(1)
    /// A ping can be lost, or may first need a path and a handshake.
    private static let limit: Duration = .seconds(8)

    var isOver: Bool { pending.isEmpty }

    mutating func begin(_ machines: Set<NodeID>, at now: BootInstant) {
        for machine in machines.subtracting(unresponsive) where pending[machine] == nil {
            pending[machine] = now + Self.limit
        }
        deadline = now
    }

    mutating func noteResponse(of machine: NodeID, at now: BootInstant) {
        guard pending.removeValue(forKey: machine) != nil || unresponsive.remove(machine) != nil
        else { return }
        lastResponses[machine] = now
    }

    /// - Returns: the machines to ping.
    mutating func advance(among members: [NodeID: Member], at now: BootInstant) -> [NodeID] {
        unresponsive.formUnion(pending.filter { $1 <= now }.keys)
        pending = pending.filter { $1 > now && members[$0]?.mayBePresent == true }
        unresponsive = unresponsive.filter { members[$0]?.isPresent == true }
        lastResponses = lastResponses.filter { members[$0.key] != nil }
        let machines = unresponsive.union(pending.keys).sorted()
        deadline = machines.isEmpty ? nil : now + Self.interval
        return machines
    }
}

extension Node {
    /// Pings the servers of every history, the lease voters and `others`, until ``isRosterFresh``.
    package mutating func refreshRoster(including others: [NodeID] = []) {
        let (own, rivals) = knownClusters
        let machines = ([own] + rivals).flatMap(\.servers) + cluster.servers + cluster.leases.voters
        cluster.rollCall.begin(
            Set(machines + others).filter { members[$0]?.mayBePresent == true },
            at: context.now.boot)
        runRollCall()
    }

    package var isRosterFresh: Bool { cluster.rollCall.isOver }

    /// Whether a member is present, and has not failed to respond to a refresh since.
    package func isOnline(_ member: NodeID) -> Bool { cluster.isOnline(member, among: members) }

    mutating func runRollCall() {
        guard context.isDue(cluster.rollCall.deadline) else { return }
        for machine in cluster.rollCall.advance(among: members, at: context.now.boot) {
            let ping = ControlFrame(kind: .ping, requestID: RollCall.pingID, body: [])
            context.emit(.frame(ping, to: machine))
        }
        context.revisions.datastore &+= 1
    }
}

extension Cluster {
    func isOnline(_ member: NodeID, among members: [NodeID: Member]) -> Bool {
        member == node
            || members[member]?.isPresent == true && !rollCall.unresponsive.contains(member)
    }

    mutating func receiveRollCallResponse(from member: NodeID, _ context: inout StepContext) {
        rollCall.noteResponse(of: member, at: context.now.boot)
        context.revisions.datastore &+= 1
    }
}
