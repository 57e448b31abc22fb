import MeshBase

extension MembershipPlan {
    /// Combines Kubernetes' Nodes with etcd's members, which decide the quorum. A Node is a server if it
    /// has a member. A member without a Node is listed as a server that is not ready.
    package static func combine(_ nodes: [DatastoreNode], with members: [DatastoreMember])
        -> [DatastoreNode]
    {
        var combined = nodes.map { node in
            var node = node
            node.isServer = false
            node.isVoter = false
            node.hasLostMember = false
            node.memberID = nil
            return node
        }
        for member in members {
            let free = nodes.indices.filter { combined[$0].memberID == nil }
            // A worker's kubelet can report any address, but cannot label its Node as a server.
            let atAddress = free.filter {
                member.ipv4 != nil && nodes[$0].ipv4 == member.ipv4
                    && (nodes[$0].isServer || !member.isStarted)
            }
            let index =
                free.first { nodes[$0].objectName == member.name }
                ?? atAddress.first { !nodes[$0].isLeaving } ?? atAddress.first
            var node = index.map { combined[$0] } ?? DatastoreNode(unregistered: member)
            node.isServer = true
            node.isVoter = !member.isLearner
            node.memberID = member.id
            if let index { combined[index] = node } else { combined.append(node) }
        }
        return combined
    }

    /// Like ``combine(_:with:)``, for K3s, which manages learners itself. A server that has lost its
    /// member keeps its slot, because it joins again after a restore.
    package static func combine(_ nodes: [DatastoreNode], withK3s members: [DatastoreMember])
        -> [DatastoreNode]
    {
        let renamed = members.map { member in
            var member = member
            // K3s appends a dash and eight digits to the Node's name, or to the hostname in 1.21
            // (`setName` in pkg/etcd/etcd.go).
            let name = String(member.name.dropLast(9))
            if MemberName(name) != nil || nodes.contains(where: { $0.adoptedName == name }) {
                member.name = name
            }
            return member
        }
        var combined = combine(nodes, with: renamed)
        for index in nodes.indices where nodes[index].isServer && !combined[index].isServer {
            combined[index].isServer = true
            combined[index].hasLostMember = true
        }
        return combined.filter { $0.isRegistered || $0.isVoter }
    }
}

extension DatastoreNode {
    fileprivate init(unregistered member: DatastoreMember) {
        self.init(
            id: member.id, name: member.displayName,
            ipv4: member.ipv4, isServer: true, isVoter: !member.isLearner, isReady: false)
        isRegistered = false
    }
}
