import MeshBase

/// An input to a ``BootstrapElection``, as a value that can be recorded and replayed.
package enum BootstrapInput: Hashable, Sendable {
    case message([UInt8], from: NodeID)
    /// A certificate that was found in the ledger.
    case certificate([UInt8])
    /// An order that was found in the ledger.
    case order(BootstrapOrder)
    /// What a server has published; `nil` if it has no objection.
    case objection(Objection?, from: NodeID)
    /// Needed while ``BootstrapElection/hasHeldOrders`` is set.
    case stake(ClusterStake)
    /// Whether another history exists, and this node's is not the only one with a quorum.
    case split(Bool)
    case voterSeen(NodeID)
    /// The currently reachable peers.
    case reachable([NodeID])
    case datastoreReady(caHash: Bytes32, facts: [UInt8] = [])
    case datastoreFailed(reason: String)
    case datastoreFenced
    /// Whether this machine has the IPv4 address that a datastore needs, or can have one.
    case addressable(Bool)
    /// Whether this machine has the programs to run the datastore. Without them it still votes.
    case runnable(Bool)
    /// The state of the search for a cluster that this node has not joined. It applies from the next
    /// input.
    case priorCluster(PriorCluster)
    /// The nodes that the access policy allows to be servers; `nil` without a policy. The others
    /// still vote, but cannot propose a claim.
    case founders(Set<NodeID>?)
    /// The mesh has another owner, or none for now. Of what previous owners signed, only the resets
    /// and choices whose SHA-256 is in `keeping` count.
    case owner(NodeID?, keeping: [Bytes32])
    case operatorInit
    case operatorTakeover
    case operatorOrder(BootstrapOrder)
    /// Gives up this server's data, and follows the highest held order.
    case operatorFollow
    case timeout
}

extension BootstrapElection {
    /// - Throws: if an operator's command is rejected. The state is then unchanged.
    package mutating func take(_ input: BootstrapInput, _ context: inout BootstrapContext)
        throws(BootstrapCommandError)
    {
        switch input {
        case .message(let bytes, let peer):
            receive(bytes, from: peer, &context)
        case .certificate(let bytes):
            certificateFound(bytes, &context)
        case .order(let order): orderFound(order, &context)
        case .objection(let objection, let server):
            orders.objections[server] = objection
            timeout(&context)
        case .stake(let current):
            orders.stake = current
            timeout(&context)
        case .split(let current):
            isSplit = current
            timeout(&context)
        case .voterSeen(let voter): voterSeen(voter, &context)
        case .reachable(let nodes):
            setReachable(nodes)
            timeout(&context)
        case .datastoreReady(let caHash, let facts):
            datastoreReady(caHash: caHash, facts: facts, &context)
        case .datastoreFailed(let reason):
            datastoreFailed(reason: reason, &context)
        case .datastoreFenced: datastoreFenced(&context)
        case .addressable(let isAddressable):
            lacksAddress = !isAddressable
            timeout(&context)
        case .runnable(let isRunnable):
            lacksDatastore = !isRunnable
            timeout(&context)
        case .priorCluster(let state): priorCluster = state
        case .founders(let nodes):
            allowedFounders = nodes
            timeout(&context)
        case .owner(let owner, let kept):
            (configuration.root, configuration.keptOrders) = (owner, Set(kept))
        case .operatorInit: try operatorInit(&context)
        case .operatorTakeover: try operatorTakeover(&context)
        case .operatorOrder(let order):
            try operatorOrder(order, &context)
        case .operatorFollow:
            followHeldOrder(&context)
            timeout(&context)
        case .timeout: timeout(&context)
        }
    }
}
