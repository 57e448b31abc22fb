import ClusterModel
import MeshBase

/// This node's request that a server take the datastore's leadership from machines that are about
/// to be revoked. The caller repeats ``advance(from:members:at:random:)`` and sets its own time limit.
struct LeaderHandover: Sendable {
    private(set) var nodes: [NodeID] = []
    private(set) var nonce: [UInt8] = []
    private(set) var server: NodeID?
    private(set) var sentAt = BootInstant.zero
    private(set) var isDone = false

    /// The retransmission interval, and how long a response remains valid.
    private static let interval = Duration.seconds(2)

    /// Starts or repeats the request.
    ///
    /// - Returns: a message and its recipient, which may be this node; `nil` if none is due.
    mutating func advance(
        from leaving: [NodeID], members: MemberView, at now: BootInstant,
        random: inout SeededGenerator
    ) -> (server: NodeID, message: JoinMessage)? {
        let servers = members.readyServers
        let affected = Array(servers.filter(leaving.contains).prefix(JoinMessage.handoverLimit))
        guard affected != nodes || now - sentAt >= LeaderHandover.interval else { return nil }
        if affected != nodes || isDone { nonce = random.bytes(JoinMessage.nonceCount) }
        let (mesh, others) = (members.mesh, servers.filter { !leaving.contains($0) })
        server = others.first { $0 == mesh.configuration.node } ?? others.first
        nodes = affected
        sentAt = now
        // A machine without a datastore does not know the cluster's kind.
        let isSupported = mesh.configuration.kind.movesLeader || mesh.configuration.kind == .none
        isDone = affected.isEmpty || server == nil || !isSupported
        guard !isDone, let server else { return nil }
        return (server, .handOver(nonce: nonce, from: affected))
    }

    /// Handles the server's response.
    mutating func finish(_ nonce: [UInt8], from sender: NodeID, at now: BootInstant)
        -> ClusterDropReason?
    {
        guard nonce == self.nonce, sender == server else { return .unexpected }
        isDone = true
        sentAt = now
        return nil
    }
}
