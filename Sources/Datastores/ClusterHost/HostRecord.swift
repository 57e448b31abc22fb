import ClusterModel
import MeshBase
import NetAddress

/// The paths of the datastore's files, all under one root-only directory.
struct HostPaths: Sendable {
    /// `state-dir/cluster`
    let directory: String
    var logName = "etcd.log"

    var record: String { directory + "/" + ClusterRecordFile.name }
    /// The error of an `after` hook.
    var hookProblem: String { directory + "/hook-problem" }
    var caCertificate: String { directory + "/ca.crt" }
    var caKey: String { directory + "/ca.key" }
    var certificate: String { directory + "/node.crt" }
    var key: String { directory + "/node.key" }
    var configuration: String { directory + "/etcd.yaml" }
    var data: String { directory + "/etcd" }
    /// Exists once this machine holds datastore data.
    var writeAheadLog: String { data + "/member/wal" }
    var log: String { directory + "/" + logName }
    var process: String { directory + "/supervisor.pid" }
}

/// This machine's persistent cluster state.
struct HostRecord: Equatable {
    enum Phase: String {
        case bootstrapping = "founding", joining, server, agent
    }

    var phase: Phase
    var cluster: ClusterIdentity
    var node: NodeID
    var name: String
    var address: IPAddress
    var ipv6: IPAddress
    var dnsName: String
    /// The etcd member ID of a joined server. It is 0 for a founder, which is never promoted.
    var memberID: UInt64
    /// The members' addresses as last seen.
    var endpoints: [IPAddress]
    /// The certified hash of the settings that all servers share. It is `nil` on agents, and in
    /// clusters from releases that did not certify settings.
    var settings: Bytes32?
    /// The CA hash in K3s' tokens when K3s last served here, if the CA has been rotated since
    /// READY.
    var renewed: Bytes32?

    /// The name of the Node that this machine has inherited.
    var inheritedName: String?

    var identity: HostIdentity {
        HostIdentity(name: name, node: node, ipv4: address, ipv6: ipv6, dnsName: dnsName)
    }

    private var optionalLines: String {
        [
            ("settings", settings?.description), ("renewed", renewed?.description),
            ("inherited", inheritedName),
        ]
        .map { name, value in value.map { "\n\(name)=\($0)" } ?? "" }.joined()
    }

    /// The record as human-readable `key=value` lines.
    var text: String {
        """
        version=1
        phase=\(phase.rawValue)
        generation=\(cluster.generation)
        authority=\(cluster.caHash)
        node=\(node)
        name=\(name)
        address=\(address)
        ipv6=\(ipv6)
        dns=\(dnsName)
        member=\(String(memberID, radix: 16))
        endpoints=\(endpoints.map { $0.description }.joined(separator: ","))\(optionalLines)

        """
    }

    init(
        phase: Phase, cluster: ClusterIdentity, identity: HostIdentity, memberID: UInt64 = 0,
        endpoints: [IPAddress], settings: Bytes32? = nil
    ) {
        self.phase = phase
        self.cluster = cluster
        node = identity.node
        name = identity.name
        address = identity.ipv4
        ipv6 = identity.ipv6
        dnsName = identity.dnsName
        self.memberID = memberID
        self.endpoints = endpoints
        self.settings = settings
    }

    func store(in directory: String) throws(HostFailure) {
        try writeFile(HostPaths(directory: directory).record, Array(text.utf8))
    }

    /// Reads the record of a server of the certified cluster.
    init(serverIn directory: String) throws(HostFailure) {
        guard let record = try HostRecord.stored(in: directory), record.phase == .server else {
            throw HostFailure("this machine is not a server of the cluster")
        }
        self = record
    }

    /// Returns `nil` if there is no record, and throws if it cannot be read.
    static func stored(in directory: String) throws(HostFailure) -> HostRecord? {
        fileExists(HostPaths(directory: directory).record) ? try HostRecord(in: directory) : nil
    }

    /// - Parameter directory: `state-dir/cluster`.
    init(in directory: String) throws(HostFailure) {
        let fields = ClusterRecordFile.fields(
            in: try readText(HostPaths(directory: directory).record))
        func hash(_ key: Substring) -> Bytes32? { fields[key].flatMap { Bytes32(hex: $0) } }
        let endpoints = (fields["endpoints"] ?? "").split(separator: ",")
            .map { IPAddress(String($0)) }
        let certified = hash("settings")
        guard fields["version"] == "1", certified != nil || fields["settings"] == nil,
            let phase = fields["phase"].flatMap({ Phase(rawValue: String($0)) }),
            let generation = fields["generation"].flatMap({ UInt32($0) }),
            let authority = hash("authority"), let node = hash("node"),
            let name = fields["name"], !name.isEmpty,
            let address = ClusterRecordFile.address(in: fields),
            let memberID = fields["member"].flatMap({ UInt64($0, radix: 16) }),
            !endpoints.contains(nil)
        else { throw HostFailure("the cluster record on disk is damaged", fault: .damagedRecord) }
        self.phase = phase
        cluster = ClusterIdentity(generation: generation, caHash: authority)
        self.node = NodeID(node)
        self.name = String(name)
        self.address = address
        // Records of the first version lack these two, and etcd does not need them.
        ipv6 = fields["ipv6"].flatMap { IPAddress(String($0)) } ?? .v6(0, 0)
        dnsName = fields["dns"].map(String.init) ?? "\(name)"
        self.memberID = memberID
        self.endpoints = endpoints.compactMap { $0 }
        settings = certified
        renewed = hash("renewed")
        inheritedName = fields["inherited"].map(String.init)
    }
}
