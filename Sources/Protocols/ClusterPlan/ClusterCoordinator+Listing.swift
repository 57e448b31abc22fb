import MeshBase
import NetAddress

extension ClusterCoordinator {
    /// Whether `node` is a member of the datastore at `address`, as far as this machine can know.
    ///
    /// What its own datastore says counts, else what the certified founder published, what those
    /// published whom it lists, and so on: everybody else can list whom they like.
    package func lists(_ node: NodeID, at address: IPAddress) -> Bool {
        guard node != configuration.node else { return isServer }
        return listedMembers.contains { $0.ipv4 == address && node.bears(memberName: $0.name) }
    }

    /// Of machines that say they are servers, the founder and those that are listed. Where there is
    /// none such, as after the founder's withdrawal, all that may serve.
    func credibleServers(among claimants: [NodeID]) -> [NodeID] {
        let allowed = claimants.filter { peers[$0]?.mayServe ?? true }.sorted()
        guard allowed.count > 1 else { return allowed }
        let members = listedMembers
        let listed = allowed.filter { node in
            node == founding.owner || node == configuration.node
                || members.contains { isMachine(node, listedAs: $0) }
        }
        return listed.isEmpty ? allowed : listed
    }

    /// Whether the name that `peer` has in the datastore may be another machine's. Six digits of an id
    /// can be found by trying, so then only the listed address tells who is meant.
    func isNameContested(of peer: ClusterPeer) -> Bool {
        let name = datastoreName(of: peer)
        let listedAddress = observed.last?.members.first { $0.name == name }?.ipv4
        guard listedAddress == nil || listedAddress != peer.ipv4 else { return false }
        return peers.values.contains { other in
            other.id != peer.id && other.id.bears(memberName: name)
                && (datastoreName(of: other) == name
                    || listedAddress != nil && listedAddress == other.ipv4)
        }
    }

    /// The digits alone can be found by trying.
    private func isMachine(_ node: NodeID, listedAs member: DatastoreMember) -> Bool {
        node.bears(memberName: member.name) && member.ipv4 == peers[node]?.ipv4
    }

    /// Whether the data of a server is on this machine.
    private var isServer: Bool {
        switch stage {
        case .founding, .halted: true
        case .starting(_, let role), .restarting(_, let role), .running(_, let role):
            role == .server
        case .leaving(let departure): departure.role == .server
        case .inspecting, .empty, .requesting, .settingAside, .retired, .alarmed: false
        }
    }

    private var listedMembers: [DatastoreMember] {
        if case .running(_, .server) = stage, let last = observed.last { return last.members }
        guard let cluster = founding.readyCluster, let founder = founding.owner else { return [] }
        var result: [DatastoreMember] = []
        var seen: Set<NodeID> = [founder]
        var waiting = [founder]
        let publishers = memberFacts.keys.filter { peers[$0] != nil }.sorted()
        while let publisher = waiting.popLast(), result.count < EtcdPlan.agentLimit {
            guard let fact = memberFacts[publisher], fact.cluster == cluster else { continue }
            result += fact.members
            for member in fact.members {
                for peer in publishers where isMachine(peer, listedAs: member) {
                    if seen.insert(peer).inserted { waiting.append(peer) }
                }
            }
        }
        return result
    }
}

extension NodeID {
    /// Whether a name in the datastore ends with the digits of this machine; the host name before
    /// them may change.
    func bears(memberName name: String) -> Bool {
        NodeID.digits(inMemberName: name) == bytes.prefix64 >> 40
    }

    /// The six hex digits at the end of a name in the datastore; `nil` for a name of another form.
    static func digits(inMemberName name: String) -> UInt64? {
        guard name.utf8.count > 7, name.dropLast(6).last == "-" else { return nil }
        return UInt64(name.suffix(6), radix: 16)
    }
}

extension HostIdentity {
    /// Whether the datastore's member of this name is this machine. Its address proves nothing: others
    /// may claim it.
    package func isMember(named name: String, at address: IPAddress?) -> Bool {
        name == self.name || node.bears(memberName: name) && address == ipv4
    }
}
