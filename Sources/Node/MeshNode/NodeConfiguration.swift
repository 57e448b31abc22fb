import ClusterPlan
import Consensus
import Cryptography
import Membership
import MeshBase
import NetAddress
import WireGuard

/// The keys of one machine, made once and kept for ever.
package struct NodeIdentity: Sendable {
    package let signingKey: SigningKey
    package let staticKey: StaticPrivateKey

    package init(signingSeed: SecretBytes, staticSecret: SecretBytes) {
        signingKey = SigningKey(seed: signingSeed)
        staticKey = StaticPrivateKey(staticSecret)
    }

    package var node: NodeID { signingKey.publicKey }
}

/// What the operator of a machine chooses for its node. The options of `up` set it, and the node uses it
/// as it is.
package struct NodeChoices: Hashable, Sendable {
    /// One DNS label, lower case.
    package var hostname: String
    /// An IPv4 address that the operator insists on; otherwise it comes from the key.
    package var fixedIPv4: IPAddress?
    /// Whether members on the LAN are found by multicast DNS.
    package var usesLocalDiscovery = true
    /// `nil` leaves it to the token.
    package var dhtMode: DHTMode?
    /// Plain KRPC in a private network, for other programs.
    package var isDHTPlain = false
    /// Whether the node announces itself as BitTorrent's peers do, too, where strangers can see it.
    package var announcesOnDHT = false
    /// Without a trailing dot; `nil` means the mesh's name below `internal`.
    package var dnsZone: String?
    /// The datastore that the mesh founds.
    package var clusterKind = DatastoreKind.none
    package var clusterRole = RolePreference.auto
    /// What this machine carries for members that do not reach each other.
    package var relay = RelayBudget.usual
    /// Whether the gateway is asked to send a port here.
    package var mapsPorts = true
    /// Whether many ports are tried where two NATs leave nothing else.
    package var guessesPorts = false
    /// Networks behind this machine that the others may reach through it.
    package var offeredNetworks: [IPPrefix] = []
    /// The real LAN of each of ``offeredNetworks`` that is advertised under another prefix (1:1 NAT).
    package var mappedNetworks: [IPPrefix: IPPrefix] = [:]
    /// Networks behind others are reached through them if they lie in one of these blocks.
    package var acceptedNetworks: [IPPrefix] = []
    /// Name servers on the networks that this machine offers, at their real addresses.
    package var networkResolvers: [NetworkResolver] = []
    /// Whether others may reach the Internet through this machine.
    package var offersExit = false
    /// The member through which this machine reaches the Internet, as people name it; `nil` for none.
    package var exitNode: String?
    package var exitFallback = ExitFallback.block

    package init(hostname: String) {
        self.hostname = hostname
    }
}

/// What a node is told at start; nothing of it changes while it runs.
@dynamicMemberLookup
package struct NodeConfiguration: Sendable {
    package var choices: NodeChoices
    package var token: NetworkToken
    package var identity: NodeIdentity
    package var certificate: MembershipCertificate
    /// The UDP port that the runtime has bound.
    package var listenPort: UInt16
    /// Stored keys may be a copy of a running machine's, which the node checks at its start.
    package var identityOrigin = IdentityOrigin.generated
    /// What this machine reaches without the mesh when it starts.
    package var outsideNetworks: [OutsideNetwork] = []
    /// What Kubernetes has set up for pods when it starts.
    package var pods = LocalPods()
    /// In which families it reaches the Internet without the mesh when it starts.
    package var internet: InternetFamilies = [.ipv4, .ipv6]
    /// The packet suites that this machine is fast at, one bit each.
    package var suites: PacketSuites
    /// Whether the state directory survives a power cut; without it the node never votes.
    package var isDurable: Bool
    /// Whether data of a datastore is on this machine already.
    package var hasClusterData: Bool
    /// The founding record existed and cannot be read: the node never votes again.
    package var isAmnesiac: Bool
    /// How many servers the cluster shall get that this machine founds, where the token has no
    /// room for it.
    package var wantedServers: Int?
    /// Whether the interpreter carries datagrams by streams and other UDP ports.
    package var canOpenSockets = false
    /// SHA-256 of ledger entries that ended an earlier run; they are left out.
    package var quarantine: Set<Bytes32> = []
    /// Hears the SHA-256 of another's ledger entry before it takes effect, and `nil` when all have: a
    /// trap in between is due to one of them.
    package var notesEntry: (@Sendable (Bytes32?) -> Void)?
    /// Whether what happens to the founding and the planner is written down.
    package var keepsFoundingLog = false

    /// A node that finds its members by itself: without a DHT and without a gateway.
    package init(
        token: NetworkToken, identity: NodeIdentity, certificate: MembershipCertificate,
        hostname: String, listenPort: UInt16
    ) {
        choices = NodeChoices(hostname: hostname)
        choices.dhtMode = .off
        choices.mapsPorts = false
        self.token = token
        self.identity = identity
        self.certificate = certificate
        self.listenPort = listenPort
        suites = .available
        isDurable = true
        hasClusterData = false
        isAmnesiac = false
    }

    package subscript<Value>(dynamicMember choice: WritableKeyPath<NodeChoices, Value>) -> Value {
        get { choices[keyPath: choice] }
        set { choices[keyPath: choice] = newValue }
    }

    package var dht: DHTChoice {
        DHTChoice(
            mode: choices.dhtMode ?? token.dht, isPlain: choices.isDHTPlain,
            announces: choices.announcesOnDHT)
    }

    package var zone: String { choices.dnsZone ?? "\(token.name).internal" }
}

/// How much a machine relays for others.
package enum RelayBudget: Hashable, Sendable {
    case off
    /// Bytes a second, of all channels together.
    case limited(bytesPerSecond: UInt64)
    case unlimited

    /// 10 Mbit/s: enough for work, too little to notice at home.
    package static let usual = RelayBudget.limited(bytesPerSecond: 1_250_000)
}

/// Packet suites as members tell each other, one bit per suite.
package struct PacketSuites: OptionSet, Hashable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) {
        self.rawValue = rawValue
    }

    package static let chaCha20Poly1305 = PacketSuites(rawValue: 1)
    package static let aes256GCM = PacketSuites(rawValue: 2)

    /// What this machine can do.
    package static var available: PacketSuites {
        PacketSuite.aes256GCM.isAvailable ? [.chaCha20Poly1305, .aes256GCM] : .chaCha20Poly1305
    }

    /// The suite of two nodes: AES-256-GCM exactly when both name it.
    package func chosen(with other: PacketSuites) -> PacketSuite {
        contains(.aes256GCM) && other.contains(.aes256GCM) ? .aes256GCM : .chaCha20Poly1305
    }
}

/// What a node wrote in an earlier life.
package struct RestoredState: Sendable {
    package var founding: [UInt8]?
    package var leases: [UInt8]?
    package var leaseVoters: [UInt8]?
    package var ledgerEntries: [[UInt8]]
    package var timestamp: TAI64N?
    package var peerCache: [UInt8]?
    package var dhtContacts: [UInt8]?

    package init(
        founding: [UInt8]? = nil, ledgerEntries: [[UInt8]] = [], timestamp: TAI64N? = nil,
        peerCache: [UInt8]? = nil, dhtContacts: [UInt8]? = nil
    ) {
        self.founding = founding
        self.ledgerEntries = ledgerEntries
        self.timestamp = timestamp
        self.peerCache = peerCache
        self.dhtContacts = dhtContacts
    }
}
