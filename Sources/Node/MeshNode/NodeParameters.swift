import AdminLog
import Bootstrap
import ClusterModel
import Cryptography
import Membership
import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

/// A machine's permanent keys.
package struct NodeIdentity: Sendable {
    package let signingKey: SigningKey
    package let staticKey: StaticPrivateKey

    package init(signingSeed: SecretBytes, staticSecret: SecretBytes) {
        signingKey = SigningKey(seed: signingSeed)
        staticKey = StaticPrivateKey(staticSecret)
    }

    package var node: NodeID { signingKey.publicKey }
}

/// The operator's settings for a node. They come from the options of `up` and are used unchanged.
package struct NodeSettings: Hashable, Sendable {
    /// One DNS label, lower case.
    package var hostname: String
    /// A static IPv4 address. If `nil`, the address is derived from the key.
    package var fixedIPv4: IPAddress?
    /// Whether the other nodes forget this one shortly after it stops.
    package var isEphemeral = false
    /// Whether this member is normally offline, like an operator's laptop.
    package var isVisitor: Bool = false
    /// Whether members on the LAN are found by multicast DNS.
    package var usesLocalDiscovery = true
    /// `nil` uses the token's mode.
    package var dhtMode: DHTMode?
    /// Whether a private DHT uses unencrypted KRPC, for other clients.
    package var isDHTPlain = false
    /// Whether the node also announces itself like a BitTorrent peer, which is publicly visible.
    package var announcesOnDHT = false
    /// Without a trailing dot. `nil` means the mesh's name under `internal`.
    package var dnsZone: String?
    /// The datastore that the mesh bootstraps.
    package var clusterKind = DatastoreKind.none
    package var clusterRole = RolePreference.auto
    /// The machine's site; `nil` infers it.
    package var site: String?
    /// How many backups of the cluster this machine keeps; 0 if it fetches none.
    package var keptBackups: Int = 0
    /// How much traffic this machine relays for members that have no direct path.
    package var relay: RelayBudget = .unlimited
    /// Whether this machine pays for its traffic, and minimizes its overhead.
    package var isMetered: Bool = false
    /// Whether to request a port mapping from the gateway.
    package var mapsPorts = true
    package var portGuessing: PortGuessingMode = .auto
    /// How members beyond the local links are reached.
    package var transport: TransportMode = .auto
    /// The subnet routes that this machine advertises.
    package var offeredNetworks: [IPPrefix] = []
    /// The real LAN of each ``offeredNetworks`` entry advertised under another prefix (1:1 NAT).
    package var mappedNetworks: [IPPrefix: IPPrefix] = [:]
    /// Whether to apply source NAT to traffic forwarded to advertised subnets.
    package var masqueradesRoutes: Bool = true
    /// Subnet routes from other members are accepted if they lie within one of these prefixes.
    package var acceptedNetworks: [IPPrefix] = []
    /// Whether to route to pods and ClusterIPs, and to resolve `cluster.local`.
    package var routesClusterNetwork: Bool = false
    package var loadBalancer: LoadBalancerScope = .all
    /// DNS servers on the advertised subnets, at their real addresses.
    package var networkResolvers: [NetworkResolver] = []
    /// Whether this machine advertises itself as an exit node.
    package var offersExit = false
    /// The exit node to use, as the operator specified it; `nil` for none.
    package var exitNode: String?
    package var exitFallback = ExitFallback.block
    /// The public key of the mesh's owner. It overrules the pinned owner.
    package var owner: NodeID?
    /// The most that other machines may do on this node, whatever they were granted.
    package var remoteAccess: RemoteAccessLimit = .write

    package init(hostname: String) {
        self.hostname = hostname
    }

    /// Whether this machine may run a datastore, as a server or an agent.
    package var runsDatastore: Bool { clusterKind != .none && clusterRole != .none }

    func zone(ofMesh name: String) -> String { dnsZone ?? "\(name).internal" }

    /// ``relay``, unless the link is metered or the node may leave at any time.
    package var relayBudget: RelayBudget { isMetered || isVisitor ? .off : relay }
}

/// When to use birthday punching, if two NATs defeat ordinary hole punching.
package enum PortGuessingMode: String, Hashable, Sendable, CaseIterable {
    /// Only for a machine that no relay reaches.
    case auto
    /// Also to replace a relayed path.
    case on
    case off
}

/// A node's configuration. Only ``choices`` and ``certificate`` change while the node runs.
@dynamicMemberLookup
package struct NodeParameters: Sendable {
    package var settings: NodeSettings
    package var token: NetworkToken
    package var identity: NodeIdentity
    package var certificate: MembershipCertificate
    /// The UDP port that the runtime has bound.
    package var listenPort: UInt16
    /// Stored keys may be a copy of a running machine's, which the node checks at its start.
    package var identityOrigin = IdentityOrigin.generated
    /// Derived from identifiers that survive a reinstallation and that no other machine can read.
    package var hardwareSecret: SecretBytes?
    /// The networks that this machine reaches without the mesh at startup.
    package var outsideNetworks: [OutsideNetwork] = []
    /// The local pod networking state at startup.
    package var pods = LocalPods()
    /// The address families with Internet access outside the mesh at startup.
    package var internet: InternetFamilies = [.ipv4, .ipv6]
    /// The cipher suites that run fast on this machine.
    package var suites = PacketSuites.available
    /// Whether the state directory survives a power failure. If not, the node never votes.
    package var isDurable = true
    /// Whether this machine already has datastore data.
    package var hasClusterData = false
    /// The address with which this machine joined its datastore, in case the ledger file is lost.
    package var clusterAddress: IPAddress?
    /// The bootstrap record exists but is unreadable, so the node never votes again.
    package var hasLostVotes = false
    /// The server count to use if this machine bootstraps the cluster and the token cannot hold it.
    package var wantedServers: Int?
    /// Whether the interpreter can send datagrams over streams and additional UDP ports.
    package var canOpenSockets = false
    /// The SHA-256 hashes of ledger entries that crashed a previous run. They are skipped.
    package var quarantine: Set<Bytes32> = []
    /// Called with the SHA-256 of a peer's ledger entry before it is applied, and with `nil` once
    /// all are applied. A crash in between is attributed to those entries.
    package var onApplyEntry: (@Sendable (Bytes32?) -> Void)?
    /// Whether to write the bootstrap log.
    package var keepsBootstrapLog = false

    /// Creates a configuration with the DHT and port mapping turned off.
    package init(
        token: NetworkToken, identity: NodeIdentity, certificate: MembershipCertificate,
        hostname: String, listenPort: UInt16
    ) {
        settings = NodeSettings(hostname: hostname)
        settings.dhtMode = .off
        settings.mapsPorts = false
        self.token = token
        self.identity = identity
        self.certificate = certificate
        self.listenPort = listenPort
    }

    package subscript<Value>(dynamicMember setting: WritableKeyPath<NodeSettings, Value>) -> Value {
        get { settings[keyPath: setting] }
        set { settings[keyPath: setting] = newValue }
    }

    package var dht: DHTSettings {
        DHTSettings(
            mode: settings.dhtMode ?? token.dht, isPlain: settings.isDHTPlain,
            announces: settings.announcesOnDHT)
    }

    package var zone: String { settings.zone(ofMesh: token.name) }
}

package enum RemoteAccessLimit: String, Hashable, Sendable {
    case off, read, write
}

/// How much a machine relays for others.
package enum RelayBudget: Hashable, Sendable {
    case off
    /// Bytes per second, across all channels.
    case limited(bytesPerSecond: UInt64)
    /// What the machine's own traffic leaves of its link.
    case unlimited
}

/// The cipher suites that a member advertises, one bit per suite.
package struct PacketSuites: OptionSet, Hashable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) {
        self.rawValue = rawValue
    }

    package static let chaCha20Poly1305 = PacketSuites(rawValue: 1)
    package static let aes256GCM = PacketSuites(rawValue: 2)

    /// The suites that this machine supports.
    package static var available: PacketSuites {
        PacketSuite.aes256GCM.isAvailable ? [.chaCha20Poly1305, .aes256GCM] : .chaCha20Poly1305
    }

    /// Returns the suite for two nodes: AES-256-GCM only if both advertise it.
    package func chosen(with other: PacketSuites) -> PacketSuite {
        contains(.aes256GCM) && other.contains(.aes256GCM) ? .aes256GCM : .chaCha20Poly1305
    }
}

/// The state that a previous run persisted.
package struct RestoredState: Sendable {
    package var bootstrapping: [UInt8]?
    package var leases: [UInt8]?
    package var leaseVoters: [UInt8]?
    package var ledgerEntries: [[UInt8]]
    package var timestamp: TAI64N?
    package var peerCache: [UInt8]?
    package var dhtContacts: [UInt8]?
    /// Restored with ``NodeParameters/adminLogConfiguration``; `nil` starts an empty log.
    package var adminLog: AdminLogInstance?
    package var firstContacts: [UInt8]?

    package init(
        bootstrapping: [UInt8]? = nil, ledgerEntries: [[UInt8]] = [], timestamp: TAI64N? = nil,
        peerCache: [UInt8]? = nil, dhtContacts: [UInt8]? = nil
    ) {
        self.bootstrapping = bootstrapping
        self.ledgerEntries = ledgerEntries
        self.timestamp = timestamp
        self.peerCache = peerCache
        self.dhtContacts = dhtContacts
    }
}
