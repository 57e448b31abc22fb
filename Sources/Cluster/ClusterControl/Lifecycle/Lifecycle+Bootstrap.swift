import ClusterModel
import MeshBase

extension Lifecycle {
    mutating func advanceBootstrap(
        _ run: BootstrapRun, mesh: MeshView, _ context: inout ClusterContext
    ) {
        let now = context.now
        if let ready = mesh.bootstrapping.readyCluster {
            if mesh.bootstrapping.isOwner, ready == run.cluster, !mesh.hasOtherMembers(ready) {
                context.act(.host(.release(ready)))
                enter(.running(ready, .server), at: now)
                lastError = ""
                advanceRunning(.server, mesh: mesh, &context)
            } else if !mesh.bootstrapping.isOwner || run.cluster != nil
                || ready.generation != run.generation
            {
                abandon(run.generation, "another bootstrap was certified", &context)
            }
            // If the certificate arrives before the local health report, wait for that report.
            return
        }
        if mesh.bootstrapping.generation > run.generation {
            abandon(run.generation, "this bootstrap was abandoned", &context)
            return
        }
        guard mesh.bootstrapping.phase == .starting, mesh.bootstrapping.isOwner,
            let deadline = mesh.bootstrapping.startDeadline
        else {
            halt(run, "the bootstrap claim expired", &context)
            return
        }
        if deadline != run.deadline {
            // This run's start period has ended. With a quorum of one, the hold is renewed at the
            // same instant, so nothing else reports the timeout.
            guard run.cluster != nil || now.boot < run.deadline else {
                halt(run, "the datastore was not ready in time", &context)
                return
            }
            var renewed = run
            renewed.deadline = deadline
            stage = .bootstrapping(renewed)
            if now.boot < deadline {
                context.act(.host(.extendDeadline(deadline)))
                // The new start period is unaware that the datastore is already running.
                if let cluster = run.cluster {
                    context.act(.bootstrapReady(caHash: cluster.caHash, facts: run.facts))
                }
            }
        }
        if now.boot >= deadline {
            halt(run, "the bootstrap was not certified in time", &context)
        }
    }

    /// Takes over a foreign datastore: on the founder because the owner key has ordered it, and on
    /// the cluster's other machines once the adoption is certified.
    mutating func adoptIfOrdered(mesh: MeshView, _ context: inout ClusterContext) {
        guard let foreignCA, pending == nil, notBefore == nil else { return }
        let bootstrapping = mesh.bootstrapping
        let isFounder = bootstrapping.appointedSource == .existing && bootstrapping.caHash == nil
        guard isFounder || bootstrapping.facts.isAdopted && bootstrapping.caHash == foreignCA else {
            return
        }
        order(.adopt(isFounder: isFounder), &context)
    }

    /// Stops the datastore and keeps its data. The claim may resume later and its READY proposal
    /// may still be certified, so a restart must use the same CA.
    private mutating func halt(
        _ run: BootstrapRun, _ reason: String, _ context: inout ClusterContext
    ) {
        context.act(.host(.stop(reason: reason)))
        pending = nil
        lastError = FailureCause(reason)
        stage = run.cluster.map { .halted($0) } ?? .inspecting
    }

    mutating func advanceHalted(
        _ cluster: ClusterIdentity, mesh: MeshView, _ context: inout ClusterContext
    ) {
        guard pending == nil, notBefore == nil else { return }
        if let ready = mesh.bootstrapping.readyCluster {
            if mesh.bootstrapping.isOwner, ready == cluster, !mesh.hasOtherMembers(cluster) {
                // Right after startup, the other servers may not have been discovered yet.
                if let startedAt = mesh.startedAt,
                    context.now.boot < startedAt + ClusterTiming.discoveryPeriod
                {
                    return
                }
                context.act(.host(.release(cluster)))
                enter(.restarting(cluster, .server), at: context.now)
                orderRestart(mesh: mesh, &context)
            } else {
                abandon(cluster.generation, "another bootstrap was certified", &context)
            }
            return
        }
        if mesh.bootstrapping.generation > cluster.generation {
            abandon(cluster.generation, "this bootstrap was abandoned", &context)
            return
        }
        guard mesh.bootstrapping.generation == cluster.generation else { return }
        foundIfOwner(mesh: mesh, &context)
    }
}
