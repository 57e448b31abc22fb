import AdminLog
import Bootstrap
import Cryptography
import MeshBase
import MeshNode

/// What a command that replaces a cluster or its voters does. ``RecoveryProcedure`` has the steps
/// that carry it out.
package struct RecoveryPlan: Sendable {
    /// An order before it is signed.
    package enum Order: Hashable, Sendable {
        case reset(generation: UInt32, policyHash: Bytes32)
        case choice(generation: UInt32, founder: NodeID, policyHash: Bytes32)
        case appointment(
            Appointment.Duty, subject: Bytes32, generation: UInt32, facts: [UInt8] = [])
        case supersession(
            Supersession.Kind, number: UInt32, successor: BootstrapID, replaced: [BootstrapID])
    }

    /// When the operator is asked. Without a terminal, only `--yes` can respond.
    package enum Question: Hashable, Sendable {
        /// Scripts continue unless a risk needs their consent.
        case onTerminal(String)
        case always(String)
    }

    package internal(set) var steps: [String] = []
    package internal(set) var risks: [AdminRisk] = []
    package internal(set) var question: Question?
    /// The key that must sign. It is the backup's if this node does not know that owner yet.
    package internal(set) var owner: NodeID
    /// Empty if there is nothing to do.
    package internal(set) var orders: [Order] = []
    /// The machines whose membership ends with a voided order.
    package internal(set) var revoked: [NodeID] = []
    /// Whether members may reject this machine, and know more than it does.
    package internal(set) var contactsSurvivors: Bool = false
    /// The generation that this machine begins as the founder.
    package internal(set) var ownGeneration: UInt32?
    /// The IDs of the histories that the plan keeps or replaces.
    var histories: Set<String> = []
    /// The decision on which the plan builds.
    private var supersession: Supersession?
    /// The result, for the operator.
    package internal(set) var summary: String = ""

    /// How long ``RecoveryProcedure/Step/contactSurvivors`` waits for members that do not respond.
    package static let survivorTimeout: Duration = .seconds(8)

    package init(_ intent: RecoveryIntent, _ state: RecoveryState) throws(RecoveryRefusal) {
        owner = state.log.state.owner
        supersession = state.duties.supersession
        switch intent {
        case .rebuild(let backup): try planRebuild(from: backup, state)
        case .rebuildFromSnapshot(let path): try planRebuild(fromSnapshot: path, state)
        case .adopt(let steps): try planAdoption(steps, state)
        case .reset(let founder, let evenIfReady): try planReset(founder, evenIfReady, state)
        case .keep(let selection): try planChoice(selection, state)
        case .restoreInPlace(let snapshot, let excluded):
            planRestore(from: snapshot, without: excluded, state)
        case .appoint: try planVoters(state)
        }
    }

    /// Whether no other command has decided about the plan's histories, or replaced one of them.
    func isStillTrue(in state: RecoveryState) -> Bool {
        let known = ([state.duties.cluster] + state.duties.rivals).map(\.name)
        return state.duties.supersession == supersession && histories.isSubset(of: known)
    }

    package func orders(signedWith key: SigningKey, meshID: [UInt8]) -> [BootstrapOrder] {
        func sign(_ bytes: [UInt8]) -> [UInt8] { key.sign(bytes).bytes }
        return orders.map { order in
            switch order {
            case .reset(let generation, let policyHash):
                .reset(
                    BootstrapReset(
                        generation: generation, meshID: meshID, policyHash: policyHash, sign: sign))
            case .choice(let generation, let founder, let policyHash):
                .choice(
                    SplitBrainChoice(
                        generation: generation, founder: founder, meshID: meshID,
                        policyHash: policyHash, sign: sign))
            case .appointment(let duty, let subject, let generation, let facts):
                .appointment(
                    Appointment(
                        duty, subject, generation: generation, facts: facts, meshID: meshID,
                        sign: sign))
            case .supersession(let kind, let number, let successor, let replaced):
                .supersession(
                    Supersession(
                        kind, number: number, successor: successor, replaced: replaced,
                        meshID: meshID, sign: sign))
            }
        }
    }

    /// The entry that makes `node` a member for every machine that follows `key`.
    package static func admission(
        of node: NodeID, signedWith key: SigningKey, meshID: [UInt8], at now: WallTime
    ) -> AdminEntry? {
        try? AdminEntry(.admit([node]), key: key, meshID: meshID, date: now)
    }

    /// Lists `clusters` as replaced, after those of the statement that this one outranks.
    mutating func supersede(
        _ clusters: [BootstrapID], by successor: BootstrapID, _ kind: Supersession.Kind,
        sparing spared: [BootstrapID] = [], _ state: RecoveryState
    ) {
        guard !clusters.isEmpty else { return }
        let previous = state.duties.supersession
        var seen = Set([successor] + spared)
        let replaced = (clusters + (previous?.replaced ?? [])).filter { seen.insert($0).inserted }
        orders.append(
            .supersession(
                kind, number: (previous?.number ?? 0) &+ 1, successor: successor, replaced: replaced
            ))
    }
}

extension AppointmentReport {
    /// The generation after all that this node knows of, and `skipped` more.
    func nextGeneration(after other: UInt32 = 0, skipping skipped: UInt32 = 0)
        throws(RecoveryRefusal)
        -> UInt32
    {
        guard let next = Int32(exactly: UInt64(max(generation, other)) + 1 + UInt64(skipped)) else {
            throw RecoveryRefusal(
                "the mesh has used up its generations",
                fix: "create a new mesh with `edgevpn-swift token new`")
        }
        return UInt32(next)
    }
}
