import Cryptography
import HTTPAPI
import MeshNode
import NetAddress
import PathDiscovery

// In answers a number is in the unit that its name says, and an absent field means "unknown".

/// Shows the node, its peers and its cluster at one moment.
package struct ShowStatus: NodeOperation {
    package static let route: Route = "GET /v1/status"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> StatusModel {
        let status = await node.runtime.judgedStatus()
        let cluster = await node.clusterModel(status)
        var model = StatusModel(status, version: node.version, cluster: cluster)
        let host = (node.runtime.host?.status.findings ?? []).map(HostFindingModel.init)
        if !host.isEmpty { model.host = host }
        let warnings = (model.node.warnings ?? []) + host.filter(\.isProblem).map(\.warning)
        if !warnings.isEmpty { model.node.warnings = warnings }
        model.proxy = node.proxy.map(ProxyModel.init)
        let exposed = node.exposedPorts(status)
        if !exposed.isEmpty { model.exposed = exposed }
        if !node.ciphers.isEmpty { model.packetCiphers = node.ciphers }
        model.mesh = MeshModel(name: await node.runtime.meshName, id: status.meshID.hex)
        return model
    }
}

/// The whole answer of `status`.
package struct StatusModel: Codable, Hashable, Sendable {
    package var node: NodeModel
    /// Every other known machine of the mesh, sorted by id.
    package var peers: [PeerModel]
    package var cluster: ClusterModel
    package var dht: DHTModel?
    /// What was dropped since the start, by reason; without those that did not happen.
    package var drops: [String: UInt64]?
    /// Bytes of datagrams that the node made by itself since the start, by what they say. Packets of
    /// the device and what is carried for others do not count.
    package var sentBytes: [String: UInt64]?
    /// Absent in answers of older nodes.
    package var mesh: MeshModel?
    /// Networks behind machines, sorted; absent where nobody offers one.
    package var routes: [RouteModel]?
    /// Devices that are no members, by name; absent where there are none.
    package var guests: [GuestModel]?
    /// Networks of the cluster's pods, sorted; absent on machines without pods.
    package var pods: [PodModel]?
    /// Absent with a device, and where nobody asked for one.
    package var proxy: ProxyModel?
    /// What members reach of this machine's loopback; absent where that is nothing.
    package var exposed: [ExposedPortModel]?
    /// Who encrypts the packets of this node, by suite; absent in answers of older nodes.
    package var packetCiphers: [PacketCipherModel]?
    /// How this machine reaches the Internet through a member; absent where none is named.
    package var exit: ExitModel?
    /// What the node observed on its host; absent if there is nothing to report. The problems are
    /// also among the node's warnings.
    package var host: [HostFindingModel]?

    package init(_ status: NodeStatus, version: String, cluster: ClusterModel) {
        node = NodeModel(status, version: version)
        peers = status.peers.map { PeerModel($0, names: status.names) }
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
        if !status.pods.isEmpty {
            pods = status.pods.map { PodModel($0, names: status.names) }
        }
    }
}

/// The answering machine itself.
package struct NodeModel: Codable, Hashable, Sendable {
    /// 64 hexadecimal digits: the Ed25519 public key.
    package var id: String
    package var hostname: String
    /// The overlay IPv4 address without a prefix length, once its claim stands.
    package var ipv4: String?
    package var ipv6: String?
    /// The UDP port of the underlay socket.
    package var port: Int?
    package var version: String
    /// `none`, `endpoint-independent`, `symmetric`, ...; absent while too few members answered.
    package var nat: String?
    /// Where other members see this one, the newest first, as `address:port`.
    package var observed: [String]?
    /// Where the gateway listens for this machine, as `address:port`.
    package var mapped: String?
    /// How the gateway was asked: `PCP`, `NAT-PMP` or `UPnP`.
    package var mappedBy: String?
    /// `IPv4` and `IPv6`, as far as members may reach the Internet by them through this machine; absent
    /// where it is no exit node.
    package var exit: [String]?
    /// What a person has to do something about, such as a second machine with this identity.
    package var warnings: [String]?

    init(_ status: NodeStatus, version: String) {
        id = "\(status.id)"
        hostname = status.hostname
        ipv4 = status.ipv4.map { "\($0)" }
        ipv6 = "\(status.ipv6)"
        port = Int(status.port)
        self.version = version
        if status.natBehaviour != .unknown { nat = status.natBehaviour.rawValue }
        if !status.observed.isEmpty { observed = status.observed.map { "\($0)" } }
        mapped = status.mapped.map { "\($0)" }
        mappedBy = status.mappedBy?.rawValue
        exit = status.offeredExit?.names
        if !status.warnings.isEmpty { warnings = status.warnings }
    }
}

/// The mesh that a node belongs to; several may share a network.
package struct MeshModel: Codable, Hashable, Sendable {
    /// What its token calls it; others may have the same name.
    package var name: String
    /// 32 hexadecimal digits, never the same for two meshes.
    package var id: String

    /// The name with the first digits of the id, which tell two meshes of one name apart.
    package var label: String { "\(name) (\(id.prefix(8)))" }
}

/// The library that does one packet suite, and how fast it was when the node started.
package struct PacketCipherModel: Codable, Hashable, Sendable {
    /// As a peer's `suite`.
    package var suite: String
    /// `ipsec-mb`, `boringssl` or `libsodium`.
    package var library: String
    /// To seal and to open a packet of 1,420 bytes.
    package var sealNs: Int
    package var openNs: Int

    package init(_ suite: PacketSuite, by library: CipherLibrary, sealNs: Int, openNs: Int) {
        self.suite = name(suite)
        self.library = library.rawValue
        self.sealNs = sealNs
        self.openNs = openNs
    }
}

/// The health of the node's part in a DHT.
package struct DHTModel: Codable, Hashable, Sendable {
    /// `off`, `private` or `public`.
    package var mode: String
    /// Nodes that answered, per family.
    package var nodesIPv4: Int
    package var nodesIPv6: Int
    /// Whether queries of others are answered: always among members, in the open once somebody
    /// reached us from outside.
    package var reachable: Bool
    /// `address:port` as most others see us.
    package var observedIPv4: String?
    package var observedIPv6: String?
    /// What is kept for others.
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
