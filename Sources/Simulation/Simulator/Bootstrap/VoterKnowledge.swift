import Bootstrap
import MeshBase
import Voting

/// Tracks which voters each voter knew when it promised and when it accepted.
///
/// This distinguishes conflicting decisions that no protocol could prevent from real violations
/// (docs/development/protocols/founding.md, "More machines than T").
struct VoterKnowledge {
    private struct Round: Hashable {
        var generation: UInt32
        var register: RegisterKind
        var ballot: Ballot
    }

    private typealias Group = [NodeID: Set<NodeID>]

    private let quorum: Int
    private var promises: [Round: Group] = [:]
    private var acceptances: [VoteStatement: Group] = [:]

    init(quorum: Int) { self.quorum = quorum }

    /// Records the state that a voter has persisted.
    mutating func note(_ record: BootstrapRecord, of voter: NodeID) {
        func join(_ group: inout Group) {
            if group[voter] == nil { group[voter] = Set(record.voters) }
        }
        for register in RegisterKind.allCases {
            let acceptor = record[register].acceptor
            guard let ballot = acceptor.promised else { continue }
            if let accepted = acceptor.accepted, accepted.ballot == ballot {
                let statement = VoteStatement(
                    generation: record.generation, ballot: ballot, value: accepted.value)
                join(&acceptances[statement, default: [:]])
            } else {
                let round = Round(generation: record.generation, register: register, ballot: ballot)
                join(&promises[round, default: [:]])
            }
        }
    }

    /// Describes the groups that chose `statement` and `rival`, if neither knew q voters of the
    /// other.
    func nonMembers(_ statement: VoteStatement, _ rival: RegisterValue) -> String? {
        let ones = acceptances[statement] ?? [:]
        let others =
            acceptances.filter {
                $0.key.generation == statement.generation && $0.key.value == rival
            }.max { $0.value.count < $1.value.count }?.value ?? [:]
        let knownOfRivals = Set(ones.values.joined()).intersection(others.keys).count
        let knownByRivals = Set(others.values.joined()).intersection(ones.keys).count
        guard knownOfRivals < quorum, knownByRivals < quorum,
            Set(ones.keys).isDisjoint(with: others.keys)
        else { return nil }
        return
            "two groups bootstrapped separately: \(ones.count) voters knew \(knownOfRivals) of "
            + "the other \(others.count), which knew \(knownByRivals) of them"
    }

    /// Whether q voters let a higher ballot proceed with another value, while knowing fewer than q
    /// of the acceptors of one of the two values. Better-informed voters cannot undo that later.
    func ballotBeganUnaware(_ statement: VoteStatement, _ rival: RegisterValue) -> Bool {
        let all = acceptances.filter {
            $0.key.generation == statement.generation && $0.key.value.register == rival.register
        }
        return all.contains { first, group in
            group.count >= quorum && [statement.value, rival].contains(first.value)
                && all.keys.contains {
                    $0.ballot > first.ballot && $0.value != first.value
                        && isPromised($0, byVotersUnawareOf: Set(group.keys))
                }
        }
    }

    private func isPromised(_ statement: VoteStatement, byVotersUnawareOf others: Set<NodeID>)
        -> Bool
    {
        let round = Round(
            generation: statement.generation, register: statement.value.register,
            ballot: statement.ballot)
        var heard = (promises[round] ?? [:]).filter { !others.contains($0.key) }
            .mapValues { $0.intersection(others) }
        guard let proposer = heard.removeValue(forKey: round.ballot.node) else { return false }
        // The promises of better-informed voters may have been lost.
        let rest = heard.sorted { ($0.value.count, $0.key) < ($1.value.count, $1.key) }
            .prefix(quorum - 1)
        return rest.count == quorum - 1 && proposer.union(rest.flatMap(\.value)).count < quorum
    }
}
