import ClusterModel
import Cryptography
import LinuxIO
import MeshBase
import NetAddress

/// A driver for a datastore that machines join with a token, and that then adds them by itself.
protocol TokenDriver: DatastoreDriver {
    /// Sent by a joiner and checked by the admitting server, so that different datastores never
    /// mix.
    var kind: String { get }
    var joinLock: any ServerJoinLock { get }
    /// - Throws: why this machine should not request to join yet.
    func prepareRequest() throws(HostFailure)
    /// Returns the secret that `joiner` needs, at most ``DatastoreGrant/secretLimit`` bytes, or
    /// `nil` to postpone the join.
    func grant(
        _ record: HostRecord, to joiner: HostIdentity, role: DatastoreRole
    ) throws(HostFailure) -> [UInt8]?
    /// Configures this machine to join `record.endpoints` with the secret from
    /// ``grant(_:to:role:)``.
    func prepareJoin(_ record: HostRecord, secret: [UInt8]) throws(HostFailure)
    /// Whether the node's kubelet has stopped, although Kubernetes still reports it as ready.
    func isSilent(_ node: DatastoreNode, at now: BootInstant) -> Bool
    /// Removes a server or an agent. Succeeds if it is already gone.
    func remove(_ node: DatastoreNode, _ record: HostRecord) throws(HostFailure)
}

extension TokenDriver {
    func prepareRequest() throws(HostFailure) {}
    func isSilent(_ node: DatastoreNode, at now: BootInstant) -> Bool { false }

    func makeRequest(_ identity: HostIdentity) throws(HostFailure) -> [UInt8] {
        try prepareRequest()
        return Array(kind.utf8)
    }

    func isValid(request: [UInt8]) -> Bool { request == Array(kind.utf8) }

    func nextAction(for admission: Admission, among nodes: [DatastoreNode]) throws(HostFailure)
        -> AdmissionAction
    {
        var nodes = nodes
        checkPredecessor(of: admission, in: &nodes)
        let staying = nodes.filter { !$0.isLeaving }
        let reservation = try joinLock.holder(staying)
        switch MembershipPlan.admissionStep(admission, nodes: nodes, reservation: reservation) {
        case .postpone(let reason): return .postpone(reason)
        case .refuse(let reason): return .refuse(reason)
        case .confirm(let id): return .confirm(id)
        case .remove(let name):
            return nodes.first { $0.name == name }.map(AdmissionAction.remove) ?? .retry
        case .reserve:
            return try joinLock.take(for: admission.joiner.name)
                ? .retry : .postpone(.anotherJoining)
        case .grantServer:
            return staying.contains(where: \.isLearner)
                ? .postpone(.anotherJoining) : .grant(.server)
        case .grantAgent: return .grant(.agent)
        }
    }

    /// Adds what this server can observe of the Node that the joiner may replace.
    private func checkPredecessor(of admission: Admission, in nodes: inout [DatastoreNode]) {
        let name = admission.predecessor(among: nodes.filter { !$0.isLeaving }.map(\.name))
        guard let index = nodes.firstIndex(where: { $0.name == name }), nodes[index].isReady else {
            return
        }
        nodes[index].isReady = !isSilent(nodes[index], at: SystemClock.boot())
    }

    func makeGrant(
        _ admission: Admission, role: DatastoreRole, _ record: HostRecord, endpoints: [IPAddress]
    ) throws(HostFailure) -> [UInt8]? {
        let nodeName =
            admission.acceptsNodeName
            ? try kubernetes(.server)?.nodeName(for: admission, among: try nodes(record)) : nil
        guard var secret = try grant(record, to: admission.joiner, role: role) else {
            throw HostFailure("\(name) is not issuing join credentials yet")
        }
        defer { zeroize(&secret) }
        return DatastoreGrant(
            header: GrantHeader(admission, role: role), caHash: admission.cluster.caHash,
            endpoints: endpoints, secret: secret, nodeName: nodeName
        ).encoded
    }

    func accept(_ delivery: GrantDelivery, role: DatastoreRole, key: StaticPrivateKey)
        throws(HostFailure) -> HostRecord
    {
        var grant = try DatastoreGrant.open(delivery, role: role, with: key)
        defer { zeroize(&grant.secret) }
        var record = HostRecord(
            phase: role == .server ? .joining : .agent, cluster: delivery.cluster,
            identity: delivery.identity, endpoints: grant.endpoints,
            settings: role == .server ? delivery.facts.settings : nil)
        record.inheritedName = grant.nodeName
        try prepareJoin(record, secret: grant.secret)
        return record
    }

    func releaseJoinLock(from name: String) throws(HostFailure) { try joinLock.release(from: name) }

    func checkAgent(_ record: HostRecord, among nodes: [DatastoreNode]) throws(HostFailure) {
        guard nodes.contains(where: { isOwn($0, record) }) else {
            throw HostFailure("the datastore does not list this machine")
        }
    }

    /// Repeats the removal to finish a deletion that is stuck or has left the etcd member behind.
    func remove(
        _ node: DatastoreNode, _ record: HostRecord, reason: String, log: (String) -> Void
    ) throws(HostFailure) {
        // Logged first, because a removal that fails halfway has already deleted something.
        if !node.isLeaving {
            let role = node.isServer ? "server" : "agent"
            log("removing the \(role) \(node.name) and its credentials from \(name): \(reason)")
            do throws(HostFailure) {
                if node.isRegistered { try kubernetes(.server)?.saveMetadata(of: node.objectName) }
            } catch {
                // A revoked or dead server must go even so.
                log("cannot save the labels and taints of \(node.name): \(error)")
            }
        }
        try remove(node, record)
        for rest in try nodes(record)
        where rest.isRegistered ? rest.id == node.id && rest.isLeaving : rest.id == node.memberID {
            try remove(rest, record)
        }
    }
}
