import ClusterModel
import Cryptography
import Membership
import MeshBase
import MeshNode
import NetAddress
import WireGuard

/// One simulated machine: its disk and, while it is up, its node.
final class SimulatedMachine {
    let index: Int
    var token: NetworkToken
    /// Increases when the operator gives the machine another token.
    var certificateSerial: UInt64 = 1
    /// What the operator has configured. It survives restarts.
    var settings: NodeSettings
    var address: SocketAddress
    var disk: SimulatedDisk
    /// Stands for the serial number, which survives the loss of the disk; `nil` if there is none.
    var serialNumber: Int?
    /// The machines of one site reach each other without a router, and receive its multicast.
    var site = 0
    var gateway = SimulatedGateway()
    /// The NAT routers in front of the machine, innermost first.
    var routers: [NATBox] { gateway.routers }
    /// Further addresses, on the main interface or on a standby uplink.
    var extraLinks: [SimulatedLink] = []
    var isMainUplinkDown: Bool = false
    var standbyBytes: Int = 0
    var routerFilter: RouterFilter?
    /// The configured peers. If `nil`, the simulation's options decide.
    var peers: [SocketAddress]?
    /// Whether other machines are configured with this one's address, so that it never moves.
    var hasStaticAddress = false
    /// An excluded machine does not start, and the liveness conditions ignore it.
    var isExcluded = false
    /// The time to process one datagram, during which others queue.
    var serviceTime = Duration.zero
    /// How long after its deadline the node wakes up.
    var timerLateness: Duration = .zero
    var dataPlane = SimulatedDataPlane()
    var extraSockets = SimulatedExtraSockets()
    var streams = SimulatedStreams()
    var canOpenSockets = false
    private(set) var node: Node?
    /// Whether the node is running. Stored separately, because it is read for every datagram.
    private(set) var isUp = false
    /// Incremented on every start. Events from an earlier run are ignored.
    var life = 0
    var clock = SimulatedClock()
    /// In simulated time.
    var wakeAt: BootInstant?
    /// The number of wakeups in the current second.
    var wakes = (second: UInt64(0), count: 0)
    /// If set, the machine crashes after this many more actions.
    var actionsUntilCrash: Int?
    var host = SimulatedHost()
    var maintenance: SubmittedMaintenance?
    /// Whether the node has been told that it cannot write lease votes.
    var hasStoppedVoting: Bool = false
    /// The ID of each requested ping that has got a response.
    var pongs: [UInt32] = []
    var traffic = SimulatedTraffic()
    var inbox = SimulatedInbox()
    /// The total number of timer wakeups across all runs.
    var allWakes = 0
    /// Whether this identity ever held or requested the bootstrap claim.
    var ownedClaim = false
    /// The acknowledged user writes on this machine, by key. `nil` means deleted.
    var written: [String: [UInt8]?] = [:]
    /// The bootstrap log of each run. See ``SimulationOptions/keepsLogs``.
    var bootstrapLogs: [String] = []
    var keepsLog = false
    /// The origin of the node's keys, as reported at its next start.
    var identityOrigin = IdentityOrigin.generated
    /// Counts the snapshots that the node published for packet threads.
    var snapshots = 0
    /// Counts those in which more than tunnels changed.
    var fullSnapshots = 0
    var forwardingSample: ForwardingSample?
    /// A cache of the snapshot's peers, by session index.
    private var routes: [UInt32: (snapshot: Int, route: ForwardingPeer)] = [:]

    init(
        index: Int, identitySeed: UInt64, token: NetworkToken, role: RolePreference,
        usesLocalDiscovery: Bool
    ) {
        self.index = index
        self.token = token
        serialNumber = index

        settings = NodeSettings(hostname: "n\(index)")
        settings.usesLocalDiscovery = usesLocalDiscovery
        settings.dhtMode = .off
        settings.mapsPorts = false
        settings.clusterKind = token.policy == nil ? .none : .etcd

        settings.clusterRole = role
        address = SocketAddress(ip: .v4(0xC0A8_0001 + UInt32(index)), port: 41_641)
        disk = SimulatedDisk(identitySeed: identitySeed)
    }

    /// The machine's public address.
    var outerAddress: IPAddress { routers.last?.address ?? address.ip }

    var name: String { "n\(index)" }

    /// The node's ID and tunnel key; `nil` while the machine is down.
    var id: NodeID? { withNode { $0.configuration.identity.node } }
    var staticKey: StaticPublicKey? { withNode { $0.configuration.identity.staticKey.publicKey } }

    /// The LAN that all machines share, unless they have their own.
    static let network = IPPrefix(.v4(0xC0A8_0000), length: 16) ?? IPPrefix(host: .v4(0xC0A8_0000))
    var network = SimulatedMachine.network
    var outsideNetworks: [OutsideNetwork] = []

    /// Gives the machine its own network, behind a NAT or with a public address.
    func settle(behind kind: SimulatedNAT?, acceptingInput acceptsInput: Bool) {
        let block = UInt32(index + 1) << 8
        let outside = IPAddress.v4(0x2D12_0002 + block)
        site = index
        gateway = SimulatedGateway(kind, address: outside, acceptsInput: acceptsInput)
        let isPublic = kind == nil || kind == .firewall
        address = SocketAddress(ip: isPublic ? outside : .v4(0xC0A8_0002 + block), port: 41_641)
        network = IPPrefix(address.ip, length: 24) ?? IPPrefix(host: address.ip)
    }

    /// Puts the machine behind the routers of `other`.
    func settle(beside other: SimulatedMachine) {
        guard case .v4(let neighbor) = other.address.ip else { return }
        site = other.site
        gateway = other.gateway
        network = other.network
        address = SocketAddress(ip: .v4(neighbor + UInt32(index)), port: 41_641 + UInt16(index))
    }

    /// The machine's main network interface.
    var interface: LocalInterface {
        LocalInterface(
            index: Self.mainInterface, name: "eth0", addresses: [address.ip], prefixes: [network],
            isMulticast: true)
    }

    func start(seed: Bytes32, at now: BootInstant, into actions: inout [NodeAction]) {
        let identity = disk.identity
        let voting: MembershipRoles = [.member, .voter]
        // If every token holder may vote, the node becomes a voter on demand.
        let mayVote =
            !token.grantsVoters && token.issuer(for: voting, of: identity.signingKey) != nil
        let role = settings.clusterRole
        let roles = mayVote && role != .agent && role != .none ? voting : .member
        guard let issuer = token.issuer(for: roles, of: identity.signingKey),
            let certificate = disk.certificate
                ?? (try? MembershipCertificate.issue(
                    nodeID: identity.node, staticKey: identity.staticKey.publicKey, roles: roles,
                    serial: certificateSerial, meshID: token.meshID, delegation: issuer.delegation,
                    issuerKey: issuer.key))
        else { preconditionFailure("the simulation's token issues certificates") }
        var configuration = NodeParameters(
            token: token, identity: identity, certificate: certificate, hostname: name,
            listenPort: address.port)
        configuration.settings = settings
        configuration.canOpenSockets = canOpenSockets
        configuration.outsideNetworks = outsideNetworks
        configuration.hasClusterData = disk.datastore != .none
        if ![.none, .retired].contains(disk.datastore) {
            configuration.clusterAddress = disk.clusterAddress
        }
        configuration.identityOrigin = identityOrigin
        configuration.hardwareSecret = serialNumber.map { SecretBytes(sha256(Array("\($0)".utf8))) }
        configuration.isDurable = !disk.isFailing
        if token.soleFounder == identity.node {
            configuration.wantedServers = NetworkToken.defaultServerCount
        }
        configuration.keepsBootstrapLog = keepsLog
        if keepsLog { bootstrapLogs.append("") }
        node = Node(
            configuration: configuration,
            restored: disk.restored(configuration.adminLogConfiguration), seed: seed,
            at: clock.now(now),
            into: &actions)
        node?.subnetClaims = disk.subnetClaims
        if settings.clusterKind != .none {
            node?.cluster.enableMaintenance(restores: true, upgrades: true)
        }
        isUp = true
    }

    func stop() {
        node = nil
        isUp = false
        dataPlane = SimulatedDataPlane()
        routes = [:]
        wakeAt = nil
        hasStoppedVoting = false
        disk.unsaved = []
        inbox = SimulatedInbox()
        actionsUntilCrash = nil
        extraSockets = SimulatedExtraSockets()
        streams = SimulatedStreams()
        host.powerOff()
    }

    /// Accesses the node in place, because even a read from a copy costs many retains. Returns
    /// `nil` while the machine is down.
    func withNode<Result>(_ body: (inout Node) throws -> Result?) rethrows -> Result? {
        try node?.peek(body)
    }

    /// Returns a session's peer from the latest forwarding snapshot.
    private func route(ofSession localIndex: UInt32) -> ForwardingPeer? {
        if let known = routes[localIndex], known.snapshot == snapshots { return known.route }
        let route = withNode { $0.forwarding(ofSession: localIndex) }
        routes[localIndex] = route.map { (snapshots, $0) }
        return route
    }

    /// Processes one transport packet as the data plane would, and returns the resulting node
    /// inputs.
    func openPacket(_ bytes: [UInt8], from source: SocketAddress, at now: BootInstant)
        -> [NodeInput]
    {
        guard bytes.count >= SessionHandle.overhead else { return [] }
        let localIndex = loadLittleEndian32(bytes, at: 4)
        guard let peer = route(ofSession: localIndex),
            let session = peer.receiving.first(where: { $0.localIndex == localIndex }),
            let plaintext = session.open(bytes, at: clock.local(now))
        else { return [] }
        var inputs: [NodeInput] = []
        if peer.sending !== session {
            inputs.append(.sessionConfirmed(localIndex: session.localIndex))
        }
        if peer.address != source { inputs.append(.endpointMoved(peer.key, to: source)) }
        let counter = UInt64(loadLittleEndian32(bytes, at: 8))
        guard let payload = dataPlane.reassemble(plaintext, session: localIndex, counter: counter)
        else { return inputs }
        if let first = payload.first, first >> 4 != 4, first >> 4 != 6 {
            inputs.append(.controlFrame(payload, from: peer.key, on: source))
        } else if let packet = EchoPacket(decoding: payload) {
            dataPlane.received = (packet, peer)
        }
        return inputs
    }

    /// Counts a wakeup at `now`. Returns the number of wakeups in the current second.
    func countWake(at now: BootInstant) -> Int {
        allWakes += 1
        let second = now.nanoseconds / 1_000_000_000
        if wakes.second != second { wakes = (second, 0) }
        wakes.count += 1
        return wakes.count
    }
}

/// The traffic that a machine has sent.
package struct SimulatedTraffic: Sendable {
    package var datagrams = 0
    /// UDP payload bytes.
    package var bytes = 0
    /// By the first byte of the datagram; multicast DNS counts as 0.
    package var bytesByKind: [UInt8: Int] = [:]
    /// Only unicast UDP.
    package var bytesByDestination: [IPAddress: Int] = [:]
    /// What has left the site or arrived at its router, with IP and UDP headers.
    package var uplinkBytes: Int = 0
    /// The part of that which the public DHT causes.
    package var dhtBytes: Int = 0

    /// The IPv4 and UDP headers.
    static let headerSize: Int = 28

    mutating func count(_ bytes: [UInt8], kind: UInt8) {
        datagrams += 1
        self.bytes += bytes.count
        bytesByKind[kind, default: 0] += bytes.count
    }

    mutating func countOnUplink(_ bytes: [UInt8]) { uplinkBytes += bytes.count + Self.headerSize }
}
