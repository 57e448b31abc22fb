import Cryptography
import HTTPAPI
import MeshNode
import NetAddress
import PathDiscovery

// In responses, a number's unit is part of its name, and an absent field means "unknown".

/// Shows the node, its peers and its cluster at one moment.
package struct ShowStatus: NodeOperation {
    package static let route: Route = "GET /v1/status"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> StatusModel {
        await node.statusModel(await node.runtime.statusWithFindings())
    }
}

extension RunningNode {
    func statusModel(_ status: NodeStatus) async -> StatusModel {
        let cluster = await clusterModel(status)
        var model = StatusModel(status, version: version, cluster: cluster)
        let host = (runtime.host?.status.findings ?? []).compactMap(HostFindingModel.init)
        if !host.isEmpty { model.host = host }
        let options = await settings?.findings.filter { $0.level >= .problem } ?? []
        let warnings =
            (model.node.warnings ?? []) + host.filter(\.isProblem).map(\.warning)
            + options.map(\.message)
        if !warnings.isEmpty { model.node.warnings = warnings }
        model.sandbox = sandbox
        if readiness?.isReady == false { model.starting = true }
        model.node.site =
            runtime.options.site
            ?? cluster.sites?.first { $0.machines.contains(model.node.id) }?.name
        model.proxy = proxy.map(ProxyModel.init)
        let exposed = exposedPorts(status)
        if !exposed.isEmpty { model.exposed = exposed }
        if !ciphers.isEmpty { model.packetCiphers = ciphers }
        model.mesh = MeshModel(name: await runtime.meshName, id: status.meshID.hex, zone: zone)
        return model
    }
}

/// The response of `status`.
package struct StatusModel: Codable, Hashable, Sendable {
    package var node: NodeModel
    /// All known peers, sorted by ID.
    package var peers: [PeerModel]
    package var cluster: ClusterModel
    package var dht: DHTModel?
    /// Drops since startup, by reason. Zero counts are omitted.
    package var drops: [String: UInt64]?
    /// Bytes of control traffic sent since startup, by kind. Excludes tunneled and relayed packets.
    package var sentBytes: [String: UInt64]?
    package var mesh: MeshModel?
    /// Subnet routes, sorted; absent if none is advertised.
    package var routes: [RouteModel]?
    /// Guests, sorted by name; absent if there are none.
    package var guests: [GuestModel]?
    /// Pod subnets, sorted; absent on machines without pods.
    package var pods: [PodModel]?
    /// Kubernetes Services and Ingresses; absent if there are none.
    package var services: [ServiceModel]?
    /// Absent unless the node has no interface and a proxy is configured.
    package var proxy: ProxyModel?
    /// Exposed loopback ports; absent if there are none.
    package var exposed: [ExposedPortModel]?
    /// The cipher library for each suite; absent without a packet path.
    package var packetCiphers: [PacketCipherModel]?
    /// The exit node's status; absent if none is selected.
    package var exit: ExitModel?
    /// What the node observed on its host; absent if there is nothing to report. The problems are
    /// also among the node's warnings.
    package var host: [HostFindingModel]?
    /// Absent unless the node was started as root.
    package var sandbox: SandboxModel?
    /// Present until the mesh addresses can be bound and the system resolver is configured.
    package var starting: Bool?

    package init(_ status: NodeStatus, version: String, cluster: ClusterModel) {
        node = NodeModel(status, version: version)
        peers = status.peers.map { PeerModel($0, in: status) }
        self.cluster = cluster
        dht = DHTModel(status.dht)
        drops = status.drops
        sentBytes = status.sentBytes
        exit = status.exit.map(ExitModel.init)
        if !status.routes.isEmpty {
            routes = status.routes.map { RouteModel($0, names: status.names) }
        }
        if !status.guests.isEmpty {
            guests = status.guests.map { GuestModel($0, names: status.names) }
        }
        if !status.services.isEmpty {
            services = status.services.map { ServiceModel($0, names: status.names) }
        }
        if !status.pods.isEmpty {
            pods = status.pods.map { PodModel($0, names: status.names) }
        }
    }
}

/// The responding node.
package struct NodeModel: Codable, Hashable, Sendable {
    /// 64 hexadecimal digits: the Ed25519 public key.
    package var id: String
    package var hostname: String
    /// The mesh IPv4 address without a prefix length, once it is claimed.
    package var ipv4: String?
    package var ipv6: String?
    /// The UDP port of the underlay socket.
    package var port: Int?
    package var version: String
    /// `none`, `endpoint-independent`, `symmetric`, ...; absent until enough peers have responded.
    package var nat: String?
    /// This node's endpoints as peers observe them, newest first, as `address:port`.
    package var observed: [String]?
    /// The external endpoint of the gateway's port mapping, as `address:port`.
    package var mapped: String?
    /// The port mapping protocol: `PCP`, `NAT-PMP` or `UPnP`.
    package var mappedBy: String?
    /// The families that this node forwards as an exit node: `IPv4` and `IPv6`. Absent if it is not
    /// an exit node.
    package var exit: [String]?
    /// The estimated control traffic in bytes per day, in both directions. Absent during the first
    /// three minutes.
    package var overheadBytesPerDay: UInt64?
    /// The part of `overheadBytesPerDay` that leaves the LAN.
    package var uplinkBytesPerDay: UInt64?
    /// Bytes of control traffic since startup in both directions, by link: `uplink` and `lan`.
    package var overheadBytes: [String: UInt64]?
    /// `true` with `--metered`; otherwise absent.
    package var metered: Bool?
    /// The configured site, or the one that the cluster has inferred.
    package var site: String?
    /// Problems that need an operator, such as a second machine with this identity.
    package var warnings: [String]?

    init(_ status: NodeStatus, version: String) {
        id = "\(status.id)"
        hostname = status.hostname
        ipv4 = status.ipv4.map { "\($0)" }
        ipv6 = "\(status.ipv6)"
        port = Int(status.port)
        self.version = version
        if status.natBehavior != .unknown { nat = status.natBehavior.rawValue }
        if !status.observed.isEmpty { observed = status.observed.map { "\($0)" } }
        mapped = status.mapped.map { "\($0)" }
        mappedBy = status.mappedBy?.rawValue
        exit = status.offeredExit?.names
        overheadBytesPerDay = status.overheadBytesPerDay
        uplinkBytesPerDay = status.uplinkBytesPerDay
        overheadBytes = ["uplink": status.overheadBytes.uplink, "lan": status.overheadBytes.lan]
        if status.isMetered { metered = true }
        if !status.warnings.isEmpty { warnings = status.warnings }
    }
}

/// The mesh that a node belongs to; several may share a network.
package struct MeshModel: Codable, Hashable, Sendable {
    /// The name in the token, which is not unique.
    package var name: String
    /// A unique ID of 32 hexadecimal digits.
    package var id: String
    /// The DNS zone.
    package var zone: String

    /// The name and an ID prefix, which distinguishes meshes with the same name.
    package var label: String { "\(name) (\(id.prefix(8)))" }
}

/// The library that implements a packet suite, and its speed as measured at startup.
package struct PacketCipherModel: Codable, Hashable, Sendable {
    /// Named like a peer's `suite`.
    package var suite: String
    /// `ipsec-mb`, `boringssl` or `libsodium`.
    package var library: String
    /// The time to seal and to open a packet of 1,420 bytes.
    package var sealNs: Int
    package var openNs: Int

    package init(_ suite: PacketSuite, by library: CipherLibrary, sealNs: Int, openNs: Int) {
        self.suite = name(suite)
        self.library = library.rawValue
        self.sealNs = sealNs
        self.openNs = openNs
    }
}

/// The node's DHT status.
package struct DHTModel: Codable, Hashable, Sendable {
    /// `off`, `private` or `public`.
    package var mode: String
    /// DHT nodes that responded, per family.
    package var nodesIPv4: Int
    package var nodesIPv6: Int
    /// Whether this node serves queries: always in a private DHT, and in the public DHT once it has
    /// been reached from outside.
    package var reachable: Bool
    /// This node's `address:port` as most DHT nodes observe it.
    package var observedIPv4: String?
    package var observedIPv6: String?
    /// The number of items and peers stored for other DHT nodes.
    package var storedItems: Int
    package var storedPeers: Int

    init(_ dht: DHTSummary) {
        mode = "\(dht.mode)"
        nodesIPv4 = dht.status.nodesIPv4
        nodesIPv6 = dht.status.nodesIPv6
        reachable = dht.status.isServing
        observedIPv4 = dht.status.observedIPv4.map { "\($0)" }
        observedIPv6 = dht.status.observedIPv6.map { "\($0)" }
        storedItems = dht.status.storedItems
        storedPeers = dht.status.storedPeers
    }
}
