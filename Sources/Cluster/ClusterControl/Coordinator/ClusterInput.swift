import ClusterModel
import MeshBase

/// An input to a ``ClusterCoordinator``, as a value that can be recorded and replayed.
package enum ClusterInput: Hashable, Sendable {
    case bootstrapping(BootstrapSummary)
    case peers([ClusterPeer])
    case fact(owner: NodeID, key: String, value: [UInt8]?)
    case message([UInt8], from: NodeID)
    case report(HostReport)
    case leave
    case rejoin
    /// Ends the backoff after a failure.
    case retry
    case remove(machine: String)
    case revoked(Set<NodeID>)
    case forgotten(Set<NodeID>)
    case moveLeader(from: [NodeID])
    case moveServers([ServerMove])
    case serverTarget(ServerTarget?)
    case leaseVoters([NodeID])
    case evidence(RosterEvidence)
    /// Asks for a turn, or ends or cancels that request.
    case request(PlannedChange, isWanted: Bool)
    case timeout
}

/// Why an operator's command was rejected.
package enum ClusterCommandError: Error, Hashable, Sendable {
    case blocked(Obstacle)
    case removing(ClusterRemoveError)
    case moving(ServerMoveError)

    package var text: String {
        switch self {
        case .blocked(let obstacle): obstacle.text
        case .removing(let problem): problem.text
        case .moving(let problem): problem.text
        }
    }
}

extension ClusterCoordinator {
    /// - Returns: for a removal, the machine's datastore name.
    /// - Throws: if an operator's command is rejected. The state is then unchanged.
    @discardableResult package mutating func take(
        _ input: ClusterInput, _ context: inout ClusterContext
    ) throws(ClusterCommandError) -> String? {
        switch input {
        case .bootstrapping(let summary):
            bootstrapChanged(summary, &context)
        case .peers(let peers):
            membershipChanged(peers, &context)
        case .fact(let owner, let key, let value):
            factChanged(owner: owner, key: key, value: value, &context)
        case .message(let bytes, let sender):
            receive(bytes, from: sender, &context)
        case .report(let report):
            hostReported(report, &context)
        case .leave:
            do throws(Obstacle) {
                try leave(&context)
            } catch {
                throw .blocked(error)
            }
        case .rejoin:
            do throws(Obstacle) {
                try rejoin(&context)
            } catch {
                throw .blocked(error)
            }
        case .remove(let machine):
            do throws(ClusterRemoveError) {
                return try remove(machine: machine, &context)
            } catch {
                throw .removing(error)
            }
        case .revoked(let nodes):
            revocationsChanged(nodes, &context)
        case .forgotten(let nodes):
            forgottenChanged(nodes, &context)
        case .moveLeader(let nodes):
            moveLeader(from: nodes, &context)
        case .moveServers(let moves):
            do throws(ServerMoveError) {
                try lifecycle.beginMoves(
                    moves, mesh: mesh, roster(at: context.now.boot), at: context.now.boot)
            } catch {
                throw .moving(error)
            }
        case .serverTarget(let target):
            serverTargetChanged(target, &context)
        case .leaseVoters(let voters):
            scaling.replaceLeaseVoters(with: voters)
            timeout(&context)
        case .evidence(let evidence):
            evidenceChanged(evidence, &context)
        case .request(let change, let isWanted):
            planner.request(change, isWanted: isWanted)
            timeout(&context)
        case .retry:
            lifecycle.notBefore = nil
            timeout(&context)
        case .timeout: timeout(&context)
        }
        return nil
    }
}

// MARK: - Redaction

/// Sealed grants and server secrets are secret. The coordinator uses only their length, so zeroing them does not
/// affect a replay.
extension ClusterInput {
    package var withoutSecrets: ClusterInput {
        switch self {
        case .message(let bytes, let sender):
            // Undecodable bytes have no effect and may contain anything, so drop them.
            .message(
                (try? JoinMessage(decoding: bytes))?.withoutSecrets.encoded ?? [], from: sender)
        case .report(.admitted(let joiner, let nonce, let role, let sealed)):
            .report(
                .admitted(joiner: joiner, nonce: nonce, role: role, sealed: zeros(like: sealed)))
        case .report(.secretSealed(let sealed, let node)):
            .report(.secretSealed(zeros(like: sealed), for: node))
        default: self
        }
    }
}

extension JoinMessage {
    package var withoutSecrets: JoinMessage {
        if case .secret(let sealed) = self { return .secret(zeros(like: sealed)) }
        guard case .part(var part) = self else { return self }
        part.bytes = zeros(like: part.bytes)
        return .part(part)
    }
}

extension ClusterCoordinator {
    package var withoutSecrets: ClusterCoordinator {
        guard case .requesting(var attempt) = lifecycle.stage else { return self }
        attempt.parts = attempt.parts.map { part in part.map { zeros(like: $0) } }
        var plain = self
        plain.lifecycle.stage = .requesting(attempt)
        return plain
    }
}

private func zeros(like bytes: [UInt8]) -> [UInt8] {
    Array(repeating: 0, count: bytes.count)
}
