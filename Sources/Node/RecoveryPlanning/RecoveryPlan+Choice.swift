import AdminLog
import Bootstrap
import ClusterModel
import MeshBase
import MeshNode

/// The plan that chooses one history of the cluster.
extension RecoveryPlan {
    mutating func planChoice(_ selection: HistorySelection, _ state: RecoveryState)
        throws(RecoveryRefusal)
    {
        let duties = state.duties
        guard let policyHash = duties.policyHash else {
            throw RecoveryRefusal(
                "this mesh has no bootstrap policy", fix: "there is no cluster to keep")
        }
        question = .onTerminal("Keep this history, and discard the others?")
        let kept = try Self.history(selection, state)
        let others = ([duties.cluster] + duties.rivals).filter { $0 != kept }
        summary = "kept the history \(kept.name)"
        histories = Set(([kept] + others).map(\.name))
        guard !others.isEmpty || !duties.needsSupersession else { return }
        steps =
            ["keep \(Self.describe(kept, state))"]
            + others.map { "discard \(Self.describe($0, state))" }
            + [Self.losers]
        warnOfWeakChoice(kept, over: others, state)
        guard duties.needsSupersession else {
            return choose(kept.founder ?? state.node, policyHash: policyHash, state)
        }
        guard !others.contains(where: kept.isIndistinguishable) else {
            throw RecoveryRefusal(
                "both clusters have the same generation and CA, so their machines cannot tell them apart",
                fix: "replace both with a later cluster; `edgevpn-swift doctor` shows the command")
        }
        // An earlier statement may list a part of the kept history, whose server then rejoined it.
        let spared = state.members.flatMap { kept.names(on: $0.id) }
        supersede(
            others.flatMap { $0.id == kept.id ? $0.listing(besides: [kept]) : [$0.id] },
            by: kept.id, .choice,
            sparing: spared, state)
        try continueFencingNumbers(of: kept, over: others, state)
        endAdmissions(ofFoundersOf: others.filter { $0.id != kept.id }, keeping: kept, state)
    }

    private static let losers: String =
        "the machines of every other history: stop their datastore, rename its data and join the one that you keep"

    private mutating func choose(_ founder: NodeID, policyHash: Bytes32, _ state: RecoveryState) {
        summary = "kept the cluster that \(state.label(founder)) bootstrapped"
        orders = [
            .choice(
                generation: state.duties.cluster.id.generation, founder: founder,
                policyHash: policyHash)
        ]
    }

    private static func describe(_ history: KnownCluster, _ state: RecoveryState) -> String {
        let origin =
            history.mark != .original
            ? "restored on \(state.label(history.mark.restorer))"
            : history.founder.map { "begun on \(state.label($0))" } ?? "begun by a reset"
        let age = history.secondsSinceLastWrite.map {
            "last write \(MaintenanceReport.words($0)) ago"
        }
        let parts = [
            origin,
            history.branch.map { _ in "branched where a server returned from a disk image" },
            history.whereabouts(state.label),
            history.revision.map { "revision \($0)" } ?? "revision unknown", age,
        ]
        return "\(history.name): " + parts.compactMap(\.self).joined(separator: "; ")
    }

    private mutating func warnOfWeakChoice(
        _ kept: KnownCluster, over others: [KnownCluster], _ state: RecoveryState
    ) {
        let consent: AdminRisk.Consent = state.duties.needsSupersession ? .confirmation : .none
        if kept.server.flatMap(state.member)?.isOnline != true {
            risks.append(
                AdminRisk(
                    consent, "this node sees no server of the history that you keep",
                    fix: "if its servers are lost, no cluster remains; keep the other one instead"))
        } else if !kept.hasQuorum, others.contains(where: \.hasQuorum) {
            risks.append(
                AdminRisk(
                    consent,
                    "the history that you keep has no quorum, and the one that you discard works",
                    fix:
                        "afterward, run `edgevpn-swift doctor` to recover its quorum"
                ))
        }
    }

    /// A history that is earlier and has no quorum has granted no higher number, so the leases go on.
    private mutating func continueFencingNumbers(
        of kept: KnownCluster, over others: [KnownCluster], _ state: RecoveryState
    ) throws(RecoveryRefusal) {
        let duties = state.duties
        let isAhead = { (other: KnownCluster) in
            let isStale = !other.hasQuorum && kept == duties.cluster && duties.hasLeaseQuorum
            return other.sharesBootstrap(with: kept)
                ? !isStale
                : other.id.generation >= kept.id.generation
                    || !isStale && duties.generation > kept.id.generation
        }
        guard others.contains(where: isAhead),
            let voter = state.firstVoter(among: kept.onlineServers) ?? kept.server
        else { return }
        steps.append(
            "leases: every held lease ends, and fencing numbers continue above those of both histories"
        )
        orders.append(
            .appointment(.leaseVoter, subject: voter.bytes, generation: try duties.nextGeneration())
        )
    }

    /// A rebuild admits its machine. If nothing else makes that machine a member, as for the spare of
    /// a drill, the membership ends with the order.
    private mutating func endAdmissions(
        ofFoundersOf others: [KnownCluster], keeping kept: KnownCluster, _ state: RecoveryState
    ) {
        for founder in others.compactMap(\.id.founder)
        where founder != kept.founder && !kept.servers.contains(founder) {
            guard let credential = state.member(founder)?.credential,
                state.log.state.dependsOnOneAdmission(founder, credential: credential)
            else { continue }
            guard founder != state.node else {
                risks.append(
                    AdminRisk(
                        .none, "this machine stays a member, because its rebuild admitted it",
                        fix:
                            "if it is a spare, run `edgevpn-swift revoke \(founder)` on another machine"
                    ))
                continue
            }
            revoked.append(founder)
            steps.append(
                "\(state.label(founder)): is revoked, because only its rebuild admitted it; wipe it before you use it again"
            )
        }
    }

    private static func history(_ selection: HistorySelection, _ state: RecoveryState)
        throws(RecoveryRefusal) -> KnownCluster
    {
        // The released choice can also select a founder whose bootstrap the conflict has stopped.
        let all = ([state.duties.cluster] + state.duties.rivals).filter {
            $0.caHash != nil || $0.founder != nil && !state.duties.needsSupersession
        }
        let (matches, subject) =
            switch selection {
            case .id(let name): (all.filter { $0.name == name }, "the ID \(name.printable)")
            case .founder(let founder):
                (all.filter { $0.founder == founder }, "the founder \(state.label(founder))")
            }
        let choices = (matches.isEmpty ? all : matches).map { describe($0, state) }
        let fix = "specify one of these IDs: " + choices.map { "[\($0)]" }.joined(separator: " ")
        guard let match = matches.first else {
            throw RecoveryRefusal(
                "this node knows of no history with \(subject)",
                fix: all.isEmpty ? "run the command on a machine that reports the split brain" : fix
            )
        }
        guard matches.allSatisfy({ $0.name == match.name }) else {
            throw RecoveryRefusal("several histories have \(subject)", fix: fix)
        }
        return match
    }
}
