import MeshBase

extension Lifecycle {
    mutating func advanceFounding(
        _ run: FoundingRun, mesh: MeshView, at now: Now, into actions: inout [ClusterAction]
    ) {
        if let ready = mesh.founding.readyCluster {
            if mesh.founding.isOwner, ready == run.cluster, !mesh.hasOtherMembers(ready) {
                actions.append(.host(.release(ready)))
                enter(.running(ready, .server), at: now)
                lastError = ""
                advanceRunning(.server, mesh: mesh, at: now, into: &actions)
            } else if !mesh.founding.isOwner || run.cluster != nil
                || ready.generation != run.generation
            {
                abandon(run.generation, "another bootstrap was certified", at: now, into: &actions)
            }
            // If the certificate arrives before the local health report, wait for that report.
            return
        }
        if mesh.founding.generation > run.generation {
            abandon(run.generation, "this bootstrap was abandoned", at: now, into: &actions)
            return
        }
        guard mesh.founding.phase == .starting, mesh.founding.isOwner,
            let deadline = mesh.founding.startDeadline
        else {
            halt(run, "the bootstrap claim expired", into: &actions)
            return
        }
        if deadline != run.deadline {
            // This run's start period has ended. With a quorum of one, the hold is renewed at the
            // same instant, so nothing else reports the timeout.
            guard run.cluster != nil || now.boot < run.deadline else {
                halt(run, "the datastore was not ready in time", into: &actions)
                return
            }
            var renewed = run
            renewed.deadline = deadline
            stage = .founding(renewed)
            if now.boot < deadline {
                actions.append(.host(.extendDeadline(deadline)))
                // The new start period is unaware that the datastore is already running.
                if let cluster = run.cluster {
                    actions.append(.foundingReady(caHash: cluster.caHash, facts: run.facts))
                }
            }
        }
        if now.boot >= deadline {
            halt(run, "the bootstrap was not certified in time", into: &actions)
        }
    }

    /// Takes over a foreign datastore: on the founder because the owner key has ordered it, and on
    /// the cluster's other machines once the adoption is certified.
    mutating func adoptIfOrdered(mesh: MeshView, at now: Now, into actions: inout [ClusterAction]) {
        guard let foreignCA, pending == nil, notBefore == nil else { return }
        let founding = mesh.founding
        let isFounder = founding.appointedSource == .existing && founding.caHash == nil
        guard isFounder || founding.facts.isAdopted && founding.caHash == foreignCA else { return }
        order(.adopt(isFounder: isFounder), at: now, into: &actions)
    }

    /// Stops the datastore and keeps its data. The claim may resume later and its READY proposal
    /// may still be certified, so a restart must use the same CA.
    private mutating func halt(
        _ run: FoundingRun, _ reason: String, into actions: inout [ClusterAction]
    ) {
        actions.append(.host(.stop(reason: reason)))
        pending = nil
        lastError = FailureCause(reason)
        stage = run.cluster.map { .halted($0) } ?? .inspecting
    }

    mutating func advanceHalted(
        _ cluster: ClusterIdentity, mesh: MeshView, at now: Now, into actions: inout [ClusterAction]
    ) {
        guard pending == nil, notBefore == nil else { return }
        if let ready = mesh.founding.readyCluster {
            if mesh.founding.isOwner, ready == cluster, !mesh.hasOtherMembers(cluster) {
                // Right after startup, the other servers may not have been discovered yet.
                if let startedAt = mesh.startedAt,
                    now.boot < startedAt + ClusterTiming.discoveryPeriod
                {
                    return
                }
                actions.append(.host(.release(cluster)))
                enter(.restarting(cluster, .server), at: now)
                orderRestart(mesh: mesh, at: now, into: &actions)
            } else {
                abandon(
                    cluster.generation, "another bootstrap was certified", at: now, into: &actions)
            }
            return
        }
        if mesh.founding.generation > cluster.generation {
            abandon(
                cluster.generation, "this bootstrap was abandoned", at: now, into: &actions)
            return
        }
        guard mesh.founding.generation == cluster.generation else { return }
        foundIfOwner(mesh: mesh, at: now, into: &actions)
    }
}
