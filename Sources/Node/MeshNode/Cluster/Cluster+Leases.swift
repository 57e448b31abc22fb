import Bootstrap
import Leases
import MeshBase
import Voting

/// Drives leases. The lease voters derive from the bootstrap result and the ready servers.
extension Cluster {
    private func apply(_ results: [LeaseAction], _ context: inout StepContext) {
        for result in results {
            switch result {
            case .persist(let record): context.act(.persist(.leases(record)))
            case .persistVoters(let chain): context.act(.persist(.leaseVoters(chain)))
            case .send(let node, let message):
                context.emit(.frame(ControlFrame(kind: .lease, body: message), to: node))
            case .votersChanged(let epoch, let voters):
                let names = voters.map(\.short).joined(separator: ", ")
                context.log(.notice, "the lease voters are \(names) (change \(epoch - 1))")
            case .dropped(let reason): context.drop("lease \(reason)")
            }
        }
    }

    /// Restarts the lease protocol alone, which to other voters looks like a crash of this node.
    mutating func reloadLeases(
        _ saved: SavedLeases, _ configuration: NodeParameters, _ context: inout StepContext
    ) {
        let areServersRemote = leases.areServersRemote
        leases = LeaseManager(configuration, saved, at: context.now.boot)
        leases.areServersRemote = areServersRemote
        context.revisions.bootstrap &+= 1
        context.revisions.datastore &+= 1
    }

    mutating func receiveLease(
        _ message: [UInt8], from peer: NodeID, _ context: inout StepContext
    ) {
        let results = context.run { leases.receive(message, from: peer, &$0) }
        apply(results, &context)
    }

    mutating func runLeaseTimers(_ context: inout StepContext) {
        guard context.isDue(leases.deadline) else { return }
        let results = context.run { leases.timeout(&$0) }
        apply(results, &context)
    }

    /// Makes the founder of a ready cluster the first voter, or the node that was appointed since.
    mutating func beginLeases(_ context: inout StepContext) {
        guard bootstrapping.readyCAHash != nil, let founder = bootstrapping.owner else { return }
        let later = bootstrapping.leaseAppointment.flatMap {
            $0.generation >= bootstrapping.generation ? $0 : nil
        }
        let results = context.run {
            leases.founded(
                generation: later?.generation ?? bootstrapping.generation,
                founder: later?.node ?? founder, isAppointed: areLeasesAppointed,
                isKept: later == nil && bootstrapping.keptFounder == founder, &$0)
        }
        apply(results, &context)
    }

    private var areLeasesAppointed: Bool {
        bootstrapping.appointment != nil
            || bootstrapping.leaseAppointment?.generation ?? 0 >= bootstrapping.generation
    }

    /// Proposes the datastore's servers as lease voters, since the cluster already depends on them.
    mutating func updateElectorate(
        among members: [NodeID: Member], _ context: inout StepContext
    ) {
        guard !leases.voters.isEmpty else { return }
        let listed = coordinator.view.members.filter { $0.isStarted && $0.isVoter }
        let servers = listed.compactMap(\.node)
        let isListComplete =
            !servers.isEmpty && servers.count == listed.count && !coordinator.readyServers.isEmpty
        let demoted = leases.voters.filter {
            !servers.contains($0) && (isListComplete || coordinator.isReadyAgent($0))
        }
        // Until a server's facts arrive, nothing shows that it would vote in an appointed chain.
        let candidates = servers.filter {
            !areLeasesAppointed || $0 == node
                || members[$0]?.facts.areKnown == true
        }
        var alive: Set<NodeID> = [node]
        for (node, member) in members where member.state == .alive { alive.insert(node) }
        let results = context.run {
            leases.voterCandidatesChanged(
                candidates: candidates.sorted(), alive: alive, demoted: demoted, &$0)
        }
        apply(results, &context)
    }

    /// Requests a lease for a session, or releases it if `isOver` is set.
    package mutating func lease(
        _ name: String, session: UInt64, isOver: Bool, _ context: inout StepContext
    ) -> LeaseStatus {
        var results: [LeaseAction] = []
        defer { apply(results, &context) }
        guard isOver else {
            return context.run(into: &results) { leases.campaign(name, session: session, &$0) }
        }
        context.run(into: &results) { leases.release(name, session: session, &$0) }
        return LeaseStatus(phase: .unavailable, cause: .released)
    }
}

extension LeaseManager {
    init(_ node: NodeParameters, _ saved: SavedLeases, at now: BootInstant) {
        self.init(
            configuration: LeaseConfiguration(
                meshID: node.token.meshID, node: node.identity.node,
                mayVote: saved.isWritable && node.isDurable && !node.hasLostVotes),
            record: saved.record, voters: saved.voters, at: now,
            signer: NodeKeySigner(node.identity.signingKey))
    }
}
