import MeshBase

/// Split-brain reporting: no node joins a second cluster in the mesh, and every node reports it.
extension ClusterCoordinator {
    /// Publishes that this machine has a datastore that the mesh did not bootstrap.
    mutating func publishConflict(_ caHash: Bytes32, into actions: inout [ClusterAction]) {
        publish(ClusterFactKey.conflict, caHash.bytes, into: &actions)
    }

    /// Clears this machine's conflict entry.
    mutating func clearConflict(into actions: inout [ClusterAction]) {
        guard conflicts[configuration.node] != nil else { return }
        publish(ClusterFactKey.conflict, [], into: &actions)
    }

    /// - Parameter value: the 32-byte CA hash, or empty when the conflict is resolved.
    mutating func handleConflict(
        _ owner: NodeID, _ value: [UInt8]?, at now: BootInstant, into actions: inout [ClusterAction]
    ) throws(DecodingFailure) {
        guard let value, !value.isEmpty else {
            conflicts[owner] = nil
            return
        }
        guard let caHash = Bytes32(value) else { throw .field("authority") }
        guard conflicts[owner] != caHash else { return }
        conflicts[owner] = caHash
        if owner != configuration.node {
            // Any member can publish conflicts at any rate. `status` still shows suppressed alarms.
            let interval = Duration.seconds(60)
            guard conflictAlarms.allows(at: now, interval: interval, burst: 16) else { return }
            conflictAlarms.charge(at: now, interval: interval)
            actions.append(.alarm(conflictText(owner, caHash)))
        } else if case .alarmed = stage {
            return
        } else if stage != .inspecting {
            clearConflict(into: &actions)
        }
    }

    /// Describes the conflict on the node with the lowest ID; empty if there is none.
    var conflictText: String {
        let certified = founding.readyCluster?.caHash
        let owners = conflicts.keys.sorted()
        guard let owner = owners.first(where: { conflicts[$0] != certified }),
            let caHash = conflicts[owner]
        else { return "" }
        return conflictText(owner, caHash)
    }

    private func conflictText(_ owner: NodeID, _ caHash: Bytes32) -> String {
        let name = peers[owner].map { "\($0.hostname) (\(owner.short))" } ?? owner.short
        return "\(name) runs a datastore that this mesh did not bootstrap (CA \(caHash))"
    }
}
