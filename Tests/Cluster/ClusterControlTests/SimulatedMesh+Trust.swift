import ClusterModel
import MeshBase
import NetAddress
import Testing

extension SimulatedMesh {
    /// Nodes 0 to 2 as servers and 3 and 4 as agents, of which 3 can be promoted.
    static func withAgents(listsClients: Bool = false, kind: DatastoreKind = .etcd) throws
        -> SimulatedMesh
    {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto, .auto, .agent], kind: kind)
        mesh.listsClients = listsClients
        mesh.crash(3)
        mesh.foundByNode0()
        let hasServers = mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 1) }
        try #require(hasServers)
        mesh.restart(3)
        let hasAgents = mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 2) }
        try #require(hasAgents)
        mesh.wait(15)
        return mesh
    }

    mutating func wait(_ seconds: Int) { run(for: .seconds(seconds)) { _ in false } }

    /// Adds a member with the six digits of `victim`, and an ID that sorts before the victim's.
    @discardableResult
    mutating func addImpostor(of victim: Int, hostname: String? = nil, at ipv4: IPAddress? = nil)
        -> NodeID
    {
        let id = NodeID(Bytes32(word0: node(victim).bytes.prefix64, word1: 0, word2: 0, word3: 1))
        maliciousPeers.append(
            ClusterPeer(
                id: id, staticKey: key(99), ipv4: ipv4 ?? address(99), ipv6: .v6(1, 1),
                hostname: hostname ?? "n\(victim)", isAlive: true))
        for index in nodes.indices { reportMembership(index) }
        return id
    }

    /// Delivers a revocation to the running nodes.
    mutating func revoke(_ ids: Set<NodeID>) {
        for index in nodes.indices where !ids.contains(node(index)) {
            apply(index) { $0.revocationsChanged(ids, &$1) }
        }
    }

    /// Restarts every running daemon, so that only the ledger's facts remain.
    mutating func restartDaemons() {
        let running = nodes.indices.filter { nodes[$0].isUp }
        for index in running { crash(index) }
        for index in running { restart(index) }
    }

    mutating func deliver(_ message: JoinMessage, from sender: NodeID, to index: Int) {
        apply(index) { $0.receive(message.encoded, from: sender, &$1) }
    }

    var listedNames: [String] { (store.members.map(\.name) + store.agents.map(\.name)).sorted() }
}
