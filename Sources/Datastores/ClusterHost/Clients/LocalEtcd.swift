import ClusterModel
import Dispatch
import FoundationEssentials
import NetAddress
import Synchronization

/// The etcd member of a server: a plain etcd, or the one inside K3s, k0s or kubeadm.
/// `own` is the server's mesh address.
package struct LocalEtcd: Sendable {
    let clientFiles: TLSFiles
    let peerFiles: TLSFiles
    let dataDirectory: String
    /// Whether the client port listens on the mesh address, and not only on loopback.
    var servesMesh: Bool = true
    /// Whether etcd is the whole datastore. Agents are then its clients too.
    var isStandalone: Bool = false
    /// A descriptor that aborts a request when it becomes readable, or -1.
    var interrupt: Int32

    /// Three round trips of 400 ms, with a margin. A node that is stopping waits for this.
    private static let statusLimit: Duration = .seconds(2)

    /// Log entries. A healthy follower trails a busy leader by the writes of one round trip.
    private static let lagLimit: UInt64 = 256

    var client: EtcdClient { EtcdClient(clientFiles, interrupt: interrupt) }

    func clientAddress(_ own: IPAddress) -> IPAddress {
        servesMesh ? own : .v4(0x7F00_0001)
    }

    // MARK: - Members

    /// Lists the members that the etcd at `address` knows of.
    ///
    /// This uses the peer port, as a joining etcd does. Unlike the client port, it also responds on a
    /// learner, and on a member that has had no quorum since it started.
    func members(at address: IPAddress) throws(HostFailure) -> [DatastoreMember] {
        struct Member: Decodable {
            let id: UInt64
            let name: String?
            let peerURLs: [String]?
            let isLearner: Bool?
        }
        let server = HTTPSServer(
            address: SocketAddress(ip: address, port: UInt16(EtcdPlan.peerPort)),
            credentials: try peerFiles.load())
        let response = try HTTPSClient(server: server, interrupt: interrupt)
            .send(HTTPSClient.Request(path: "/members"), limit: Self.statusLimit)
        guard response.isSuccess,
            let members = try? JSONDecoder().decode([Member].self, from: Data(response.body)),
            (1...EtcdPlan.memberLimit).contains(members.count)
        else { throw HostFailure("etcd at \(address) returned no member list") }
        return members.map {
            DatastoreMember(
                id: $0.id, name: $0.name ?? "", peerURLs: $0.peerURLs ?? [],
                isLearner: $0.isLearner ?? false)
        }
    }

    /// Lists the members according to a server that has a quorum; `nil` if none responds.
    func currentMembers(among servers: [IPAddress]) -> [DatastoreMember]? {
        guard servesMesh else { return nil }
        let client = client
        // Three cover the failures that five servers tolerate.
        for server in servers.prefix(3) {
            // Before etcd 3.5, only a read of keys makes a member catch up with the leader.
            guard let status = try? client.status(of: server, limit: Self.statusLimit),
                status.leader != 0, (try? client.agents(at: [server])) != nil,
                let members = try? client.members(at: [server]),
                members.contains(where: { $0.ipv4 == server })
            else { continue }
            return members
        }
        return nil
    }

    /// Removes a Node's member, if it has one.
    func removeMember(of node: DatastoreNode, own: IPAddress) throws(HostFailure) {
        if let id = node.memberID { try client.remove(id, at: [clientAddress(own)]) }
    }

    // MARK: - Leadership

    /// Moves the leadership away from the member at `leaving`, which spares all clients an election.
    /// A failure is only logged, because the election still happens.
    ///
    /// - Parameter leaving: `nil` for this server.
    func moveLeadership(from leaving: IPAddress?, _ settings: ClusterExecutor.Settings) {
        guard let record = try? HostRecord(serverIn: settings.directory) else { return }
        do throws(HostFailure) {
            let leader = try moveLeadership(from: leaving ?? record.address, own: record.address)
            if let leader { settings.inform("moved etcd's leadership to \(leader.name)") }
        } catch {
            settings.inform(
                "cannot move etcd's leadership, so writes wait for an election: \(error)")
        }
    }

    /// - Returns: the new leader; `nil` if that member is not the leader or cannot be replaced.
    private func moveLeadership(from leaving: IPAddress, own: IPAddress) throws(HostFailure)
        -> DatastoreMember?
    {
        guard let status = try? client.status(of: clientAddress(own), limit: Self.statusLimit),
            leaving == own ? status.leader == status.member : servesMesh
        else { return nil }
        let voters = try members(at: own).filter(\.isVoter)
        guard voters.contains(where: { $0.id == status.leader && $0.ipv4 == leaving }) else {
            return nil
        }
        let successor =
            leaving == own
            ? successor(among: voters.filter { $0.id != status.member }, of: status)
            : voters.first { $0.id == status.member }
        guard let successor else { return nil }
        try client.moveLeader(from: clientAddress(leaving), to: successor.id)
        return successor
    }

    /// Moves the leadership from a working leader to a voter that has caught up.
    ///
    /// - Returns: the new leader.
    func moveLeadership(from leader: IPAddress, to successor: IPAddress, own: IPAddress)
        throws(HostFailure) -> DatastoreMember
    {
        guard servesMesh || leader == own else {
            throw HostFailure("with this datastore, only the leader can move it")
        }
        let voters = try members(at: own).filter(\.isVoter)
        guard voters.contains(where: { $0.ipv4 == leader }),
            let voter = voters.first(where: { $0.ipv4 == successor })
        else { throw HostFailure("the voting members have changed") }
        let status = try client.status(of: clientAddress(leader), limit: Self.statusLimit)
        guard status.leader == status.member else {
            throw HostFailure("\(leader) is no longer the leader")
        }
        guard let index = committedIndex(of: voter, leader: status) else {
            throw HostFailure("\(voter.name) does not respond")
        }
        guard status.committedIndex - min(index, status.committedIndex) <= Self.lagLimit else {
            throw HostFailure("\(voter.name) has not caught up with the leader")
        }
        try client.moveLeader(from: clientAddress(leader), to: voter.id)
        return voter
    }

    /// Returns the first voter that responds with a complete log, or else the most complete one.
    /// etcd accepts no writes until the successor has caught up.
    private func successor(among voters: [DatastoreMember], of leader: EtcdClient.Status)
        -> DatastoreMember?
    {
        final class Best: Sendable {
            let value: Mutex<(voter: DatastoreMember, index: UInt64)?> = Mutex(nil)
        }
        let (best, responses) = (Best(), DispatchSemaphore(value: 0))
        for voter in voters {
            startThread(named: "evpn-etcd") {
                defer { responses.signal() }
                guard let index = committedIndex(of: voter, leader: leader) else { return }
                best.value.withLock { if index > $0?.index ?? 0 { $0 = (voter, index) } }
            }
        }
        for _ in voters where best.value.withLock({ $0?.index ?? 0 }) < leader.committedIndex {
            responses.wait()
        }
        return best.value.withLock { $0?.voter }
    }

    /// - Returns: `nil` if the voter does not respond.
    private func committedIndex(of voter: DatastoreMember, leader: EtcdClient.Status) -> UInt64? {
        guard let address = voter.ipv4 else { return nil }
        // The peer port does not report progress, so a response has to be enough.
        guard servesMesh else {
            return (try? members(at: address)).map { _ in leader.committedIndex }
        }
        let status = try? client.status(of: address, limit: Self.statusLimit)
        return status?.member == voter.id ? status?.committedIndex : nil
    }
}
