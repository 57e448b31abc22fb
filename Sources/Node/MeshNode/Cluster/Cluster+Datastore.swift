import Bootstrap
import ClusterControl
import ClusterModel
import MeshBase

/// Drives the local datastore.
extension Cluster {
    /// Passes an input to the coordinator.
    ///
    /// - Returns: the datastore name of a removed machine, or why an operator command was rejected.
    @discardableResult
    mutating func stepCoordinator(
        _ input: ClusterInput, _ context: inout StepContext
    ) -> Result<String?, ClusterCommandError> {
        var results: [ClusterAction] = []
        let outcome = loggedStep(input, into: &results, &context)
        for result in results { apply(result, &context) }
        context.revisions.datastore &+= 1
        return outcome
    }

    private mutating func apply(_ result: ClusterAction, _ context: inout StepContext) {
        switch result {
        case .host(let command) where hold != nil:
            hold?.commands.append(command)
        case .host(let command):
            context.act(.host(command))
        case .send(let node, let message):
            context.emit(.frame(ControlFrame(kind: .cluster, body: message), to: node))
        case .publish(let key, let value):
            context.publishFact(key, value)
        case .bootstrapReady(let caHash, let facts):
            context.emit(.datastoreFounded(caHash: caHash, facts))
        case .bootstrapFailed(let reason):
            context.emit(.datastoreFailed(reason))
        case .alarm(let text):
            context.log(.error, "alarm: \(text)")
        case .dropped(let reason):
            context.drop("cluster \(reason.rawValue)")
        }
    }

    /// Lets the servers remove the machines that the admin log revokes. A revocation that is only in
    /// the ledger (`withdraw`) leaves that to `cluster remove`.
    mutating func updateRevocations(_ revoked: Set<NodeID>, _ context: inout StepContext) {
        guard revoked != coordinator.revoked else { return }
        stepCoordinator(.revoked(revoked), &context)
    }

    mutating func runDatastoreTimers(_ context: inout StepContext) {
        guard context.isDue(coordinator.deadline) else { return }
        stepCoordinator(.timeout, &context)
    }

    /// Proposes this machine's datastore as the cluster.
    ///
    /// - Parameter addressPlan: the index of the mesh's address range; 0 for the token's.
    mutating func datastoreFounded(
        caHash: Bytes32, _ facts: BootstrapFacts, addressPlan: Int, _ context: inout StepContext
    ) {
        let settings = facts.settings
        var facts = BootstrapFacts(servers: wantedServers)
        facts.closesPorts = true
        if let appointment = bootstrapping.appointment {
            facts = BootstrapFacts(certified: appointment.facts)
        }
        facts.settings = settings
        facts.addressPlan = addressPlan == 0 ? nil : addressPlan
        stepBootstrap(.datastoreReady(caHash: caHash, facts: facts.encoded), &context)
    }
}
