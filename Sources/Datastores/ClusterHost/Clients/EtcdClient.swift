import ClusterModel
import MeshBase
import NetAddress

/// Calls etcd's gRPC API. The field numbers are those of etcd's api/etcdserverpb/rpc.proto.
package final class EtcdClient {
    /// The errors that callers act on. As for etcd's own client, the message identifies an error
    /// (api/v3rpc/rpctypes/error.go).
    package enum Rejection: String, Error {
        case memberNotFound = "etcdserver: member not found"
        case notLearner = "etcdserver: can only promote a learner member"
        case learnerNotReady =
            "etcdserver: can only promote a learner member which is in sync with leader"
        case tooManyLearners = "etcdserver: too many learner members in cluster"
        case compacted = "etcdserver: mvcc: required revision has been compacted"
    }

    package struct Status: Hashable, Sendable {
        package var member: UInt64
        /// 0 without a leader.
        package var leader: UInt64
        var committedIndex: UInt64
        /// Bytes.
        var databaseSize: UInt64
        var revision: UInt64
        /// Whether any member has raised the alarm NOSPACE.
        var isFull: Bool
        var alarm: EtcdAlarm?
    }

    /// A new learner, and the membership at the time of the change.
    struct Addition {
        var id: UInt64
        /// `name=url` for each member.
        var peers: [String]
    }

    private static let requestLimit: Duration = .seconds(5)
    /// Long enough for two elections; a slower datastore is unhealthy.
    private static let membershipLimit: Duration = .seconds(15)
    /// Rewriting a database of 2 GiB on an SD card.
    private static let rewriteLimit: Duration = .seconds(600)
    /// Reading a database that is mostly in memory. The next probe waits for it.
    private static let hashLimit: Duration = .seconds(10)

    private static let reads: Set<String> = [
        "Cluster/MemberList", "KV/Range", "Maintenance/Status",
    ]

    private let files: TLSFiles
    private let interrupt: Int32
    /// The endpoints whose last call failed, oldest failure first. They are tried last.
    private var failedEndpoints: [IPAddress] = []

    /// - Parameter interrupt: a descriptor that aborts a call when it becomes readable, or -1.
    package init(_ files: TLSFiles, interrupt: Int32) {
        self.files = files
        self.interrupt = interrupt
    }

    // MARK: - Members

    /// Needs a quorum since etcd 3.5.
    package func members(at endpoints: [IPAddress]) throws(HostFailure) -> [DatastoreMember] {
        let response = try require(
            "Cluster/MemberList", [1: .integer(1)], endpoints, limit: Self.membershipLimit)
        let members = response.messages(2).map {
            DatastoreMember(
                id: $0.integer(1), name: $0.text(2), peerURLs: $0.texts(3),
                isLearner: $0.integer(5) != 0)
        }
        guard (1...EtcdPlan.memberLimit).contains(members.count) else {
            throw HostFailure("etcd returned a malformed member list")
        }
        return members
    }

    /// - Returns: `nil` if there is a learner already.
    func addLearner(_ name: String, address: IPAddress, at endpoints: [IPAddress])
        throws(HostFailure) -> Addition?
    {
        let request: ProtobufMessage = [1: .text(EtcdPlan.peerURL(address)), 2: .integer(1)]
        let result = try call("Cluster/MemberAdd", request, endpoints, limit: Self.membershipLimit)
        if result == .failure(.tooManyLearners) { return nil }
        let response = try require(result)
        guard let id = response.messages(2).first?.integer(1) else {
            throw HostFailure("etcd did not return the new member")
        }
        let peers = response.messages(3).flatMap { member in
            member.texts(3).map { "\(member.integer(1) == id ? name : member.text(2))=\($0)" }
        }
        return Addition(id: id, peers: peers)
    }

    /// - Returns: `nil` if the member is a voter now.
    package func promote(_ id: UInt64, at endpoints: [IPAddress]) throws(HostFailure) -> Rejection?
    {
        switch try call("Cluster/MemberPromote", [1: .integer(id)], endpoints) {
        case .success, .failure(.notLearner): nil
        case .failure(let rejection): rejection
        }
    }

    /// - Returns: `false` if the member was gone already.
    @discardableResult
    package func remove(_ id: UInt64, at endpoints: [IPAddress]) throws(HostFailure) -> Bool {
        let result = try call(
            "Cluster/MemberRemove", [1: .integer(id)], endpoints, limit: Self.membershipLimit)
        if result == .failure(.memberNotFound) { return false }
        try require(result)
        // etcd saves its commit index only with the next log entry. Without one, a restart undoes
        // the removal, and the last server waits for a member that has left. No key has this name.
        _ = try? call("KV/DeleteRange", [1: .text(EtcdPlan.agentPrefix)], endpoints)
        return true
    }

    // MARK: - Leadership

    /// Needs no quorum.
    package func status(of endpoint: IPAddress, limit: Duration) throws(HostFailure) -> Status {
        let response = try require("Maintenance/Status", [:], [endpoint], limit: limit)
        guard let header = response.messages(1).first else {
            throw HostFailure("etcd returned a malformed status")
        }
        return Status(
            member: header.integer(2), leader: response.integer(4),
            committedIndex: response.integer(5), databaseSize: response.integer(3),
            revision: header.integer(3),
            isFull: response.texts(8).contains { $0.contains("NOSPACE") },
            alarm: EtcdAlarm(statusErrors: response.texts(8)))
    }

    /// Returns once `id` is the leader. Fails if the member at `leader` is not the leader.
    func moveLeader(from leader: IPAddress, to id: UInt64) throws(HostFailure) {
        try require("Maintenance/MoveLeader", [1: .integer(id)], [leader], limit: .seconds(3))
    }

    // MARK: - Space

    /// Discards the history before `revision`, and returns when its pages are free.
    func compact(before revision: UInt64, at endpoint: IPAddress) throws(HostFailure) {
        let result = try call(
            "KV/Compact", [1: .integer(revision), 2: .integer(1)], [endpoint],
            limit: Self.rewriteLimit)
        if result != .failure(.compacted) { try require(result) }
    }

    /// Shrinks one member's file. That member serves no request in the meantime.
    func defragment(_ endpoint: IPAddress) throws(HostFailure) {
        try require("Maintenance/Defragment", [:], [endpoint], limit: Self.rewriteLimit)
    }

    func clearSpaceAlarms(at endpoint: IPAddress) throws(HostFailure) {
        let (deactivate, noSpace): (UInt64, UInt64) = (2, 1)
        for alarm in try require("Maintenance/Alarm", [:], [endpoint]).messages(2)
        where alarm.integer(2) == noSpace {
            try require(
                "Maintenance/Alarm",
                [1: .integer(deactivate), 2: .integer(alarm.integer(1)), 3: .integer(noSpace)],
                [endpoint])
        }
    }

    func removeKeysWithoutLease(in directory: String, at endpoint: IPAddress) throws(HostFailure) {
        // "0" is the character after the slash.
        let range: ProtobufMessage = [1: .text(directory + "/"), 2: .text(directory + "0")]
        for pair in try require("KV/Range", range, [endpoint]).messages(2)
        where pair.integer(6) == 0 {
            try require("KV/DeleteRange", [1: .text(pair.text(1))], [endpoint])
        }
    }

    // MARK: - Consistency

    /// Hashes one member's keys and their history, which reads its whole database.
    ///
    /// - Parameter revision: `nil` for the newest. etcd rejects the number of a compacted revision,
    ///   even if that is the newest.
    func hash(of endpoint: IPAddress, at revision: UInt64?) throws(HostFailure) -> EtcdHash {
        let response = try require(
            "Maintenance/HashKV", [1: .integer(revision ?? 0)], [endpoint], limit: Self.hashLimit)
        guard let header = response.messages(1).first else {
            throw HostFailure("etcd returned a malformed hash")
        }
        return EtcdHash(
            revision: revision ?? header.integer(3), compactedRevision: response.integer(3),
            value: response.integer(2))
    }

    // MARK: - Snapshots

    /// Passes a snapshot to `receive` in parts. Needs no quorum.
    func snapshot(of endpoint: IPAddress, receive: @escaping ([UInt8]) throws(HostFailure) -> Void)
        throws(HostFailure)
    {
        let server = HTTPSServer(
            address: SocketAddress(ip: endpoint, port: UInt16(EtcdPlan.clientPort)),
            credentials: try files.load())
        let outcome = try HTTPSClient(server: server, interrupt: interrupt)
            .call("/etcdserverpb.Maintenance/Snapshot", [], limit: .seconds(600)) {
                message throws(HostFailure) in
                try receive(ProtobufMessage(decoding: message)?.byteStrings(3).last ?? [])
            }
        if case .failure(let message) = outcome { throw HostFailure(message) }
    }

    // MARK: - Single keys

    /// Reads the member's own copy, which needs no quorum.
    ///
    /// - Returns: also the revision of the key, which is 0 if it is missing, and that of etcd.
    func entry(_ key: String, at endpoint: IPAddress) throws(HostFailure) -> (
        value: String?, modifiedAt: UInt64, revision: UInt64
    ) {
        let response = try require(
            "KV/Range", [1: .text(key), 7: .integer(1)], [endpoint], limit: .seconds(2))
        let pair = response.messages(2).first
        return (pair?.text(5), pair?.integer(3) ?? 0, response.messages(1).first?.integer(3) ?? 0)
    }

    /// - Returns: `false` if the key has another revision.
    func put(_ key: String, _ value: String, ifModifiedAt revision: UInt64, at endpoint: IPAddress)
        throws(HostFailure) -> Bool
    {
        let isUnchanged: ProtobufMessage = [2: .integer(2), 3: .text(key), 6: .integer(revision)]
        let pair: ProtobufMessage = [1: .text(key), 2: .text(value)]
        let operation: ProtobufMessage = [2: .bytes(pair.encoded)]
        return try require(
            "KV/Txn", [1: .bytes(isUnchanged.encoded), 2: .bytes(operation.encoded)], [endpoint]
        ).integer(2) != 0
    }

    func put(_ key: String, _ value: String, at endpoints: [IPAddress]) throws(HostFailure) {
        try require("KV/Put", [1: .text(key), 2: .text(value)], endpoints)
    }

    // MARK: - Agents of a plain etcd

    /// Lists the registered agents. The read goes through the leader, so success implies a quorum.
    func agents(at endpoints: [IPAddress]) throws(HostFailure) -> [ClusterAgent] {
        // The prefix ends in a slash, and "0" is the next character.
        let end = String(EtcdPlan.agentPrefix.dropLast()) + "0"
        let request: ProtobufMessage = [
            1: .text(EtcdPlan.agentPrefix), 2: .text(end), 3: .integer(UInt64(EtcdPlan.agentLimit)),
        ]
        return try require("KV/Range", request, endpoints).messages(2)
            .compactMap { EtcdPlan.agent(key: $0.text(1), value: $0.text(5)) }
    }

    func registerAgent(_ node: NodeID, name: String, at endpoints: [IPAddress]) throws(HostFailure)
    {
        try put(EtcdPlan.agentPrefix + node.description, name, at: endpoints)
    }

    func removeAgent(_ node: NodeID, at endpoints: [IPAddress]) throws(HostFailure) {
        try require(
            "KV/DeleteRange", [1: .text(EtcdPlan.agentPrefix + node.description)], endpoints)
    }

    // MARK: - Calls

    @discardableResult
    private func require(
        _ method: String, _ request: ProtobufMessage, _ endpoints: [IPAddress],
        limit: Duration = EtcdClient.requestLimit
    ) throws(HostFailure) -> ProtobufMessage {
        try require(try call(method, request, endpoints, limit: limit))
    }

    @discardableResult
    private func require(_ result: Result<ProtobufMessage, Rejection>) throws(HostFailure)
        -> ProtobufMessage
    {
        try result.mapError { HostFailure($0.rawValue) }.get()
    }

    /// Tries up to three endpoints, which covers the failures that five servers tolerate.
    private func call(
        _ method: String, _ request: ProtobufMessage, _ endpoints: [IPAddress],
        limit: Duration = EtcdClient.requestLimit
    ) throws(HostFailure) -> Result<ProtobufMessage, Rejection> {
        let credentials = try files.load()
        failedEndpoints.removeAll { !endpoints.contains($0) }
        let candidates = endpoints.filter { !failedEndpoints.contains($0) } + failedEndpoints
        var failure = HostFailure("no etcd server is known")
        for endpoint in candidates.prefix(3) {
            failedEndpoints.removeAll { $0 == endpoint }
            let address = SocketAddress(ip: endpoint, port: UInt16(EtcdPlan.clientPort))
            let client = HTTPSClient(
                server: HTTPSServer(address: address, credentials: credentials),
                interrupt: interrupt)
            do throws(HostFailure) {
                switch try client.call(
                    "/etcdserverpb." + method, request.encoded, isRead: Self.reads.contains(method),
                    limit: limit)
                {
                case .response(let bytes):
                    if let response = ProtobufMessage(decoding: bytes) { return .success(response) }
                    throw HostFailure("\(address): malformed response")
                case .failure(let message):
                    if let rejection = Rejection(rawValue: message) { return .failure(rejection) }
                    throw HostFailure(message)
                }
            } catch {
                failure = error
                failedEndpoints.append(endpoint)
            }
        }
        throw failure
    }
}
