import ClusterPlan
import Consensus
import MeshBase

/// What this machine's datastore does next.
extension Cluster {
    /// Gives the coordinator an input.
    ///
    /// - Returns: what a machine that is removed is called in the datastore, or why an operator's
    ///   command was refused.
    @discardableResult
    mutating func stepCoordinator(
        _ input: ClusterInput, _ context: inout StepContext
    ) -> Result<String?, ClusterRefusal> {
        var results: [ClusterAction] = []
        let outcome = loggedStep(input, into: &results, &context)
        for result in results { apply(result, &context) }
        context.emit(.datastoreAdvanced)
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
            context.emit(.clusterFact(key: key, value: value))
        case .foundingReady(let caHash, let facts):
            context.emit(.datastoreFounded(caHash: caHash, facts))
        case .foundingFailed(let reason):
            context.emit(.datastoreFailed(reason))
        case .alarm(let text):
            context.log(.error, "alarm: \(text)")
        case .dropped(let reason):
            context.drop("cluster \(reason.rawValue)")
        }
    }

    mutating func runDatastoreTimers(_ context: inout StepContext) {
        guard let due = coordinator.deadline, due <= context.now.boot else { return }
        stepCoordinator(.timeout, &context)
    }

    /// Proposes that the datastore of this machine is the cluster.
    ///
    /// - Parameter addressPlan: which IPv4 plan the mesh uses; 0 for the token's.
    mutating func datastoreFounded(
        caHash: Bytes32, _ facts: GenesisFacts, addressPlan: Int, _ context: inout StepContext
    ) {
        var facts = facts
        facts.servers = wantedServers
        facts.addressPlan = addressPlan == 0 ? nil : addressPlan
        stepFounding(.datastoreReady(caHash: caHash, facts: facts.encoded), &context)
    }

    mutating func hostReported(_ report: HostReport, _ context: inout StepContext) {
        stepCoordinator(.report(report), &context)
        if report == .asideSet { context.emit(.datastoreSetAside) }
    }

    /// Begins to leave the datastore for good; the mesh goes on.
    mutating func leave(_ context: inout StepContext) throws(ClusterLeaveProblem) {
        if case .failure(.leaving(let problem)) = stepCoordinator(.leave, &context) {
            throw problem
        }
    }

    /// Starts to replace this machine's data with a copy from the other servers.
    mutating func rejoin(_ context: inout StepContext) throws(ClusterRejoinProblem) {
        if case .failure(.rejoining(let problem)) = stepCoordinator(.rejoin, &context) {
            throw problem
        }
    }

    /// Orders the removal of a dead machine from the datastore.
    ///
    /// - Returns: its name there.
    mutating func remove(
        _ machine: String, _ context: inout StepContext
    ) throws(ClusterRemoveProblem) -> String {
        switch stepCoordinator(.remove(machine: machine), &context) {
        case .success(let name): return name ?? machine
        case .failure(.removing(let problem)): throw problem
        case .failure(.leaving), .failure(.rejoining): throw .notServing
        }
    }
}
