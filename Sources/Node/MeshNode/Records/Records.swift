import ClusterPlan
import Cryptography
import DNS
import Ledger
import Membership
import MeshBase
import NetAddress

/// The part of a node that keeps the members' replicated ledger, and decides by it who has which
/// address and which name.
///
///     messages of members, own entries, time
///          |
///     LedgerState                    persists, passes on          Records+Ledger
///          |  entries that changed
///     certificates, machines, words of the root -> other parts    Records+Entries
///          |  claims on addresses, facts, names
///     who has which IPv4 address, of which plan                   Records+AddressClaims, +AddressPlan
///     who has which name, the table of the zone                   Hostnames, Records+Names
///          |
///     this machine's own record                                   Records+OwnRecord
struct Records: Sendable {
    let node: NodeID
    let token: NetworkToken
    let hostname: String
    let staticKey: StaticPublicKey
    private let listenPort: UInt16
    /// An IPv4 address that the user insists on.
    let fixedIPv4: IPAddress?
    let hasClusterData: Bool
    /// Hears of each entry of others before it takes effect; see ``NodeConfiguration/notesEntry``.
    let notesEntry: (@Sendable (Bytes32?) -> Void)?
    /// This machine's own.
    var certificate: MembershipCertificate
    /// Checks an encoded certificate.
    var verify: @Sendable ([UInt8]) -> MembershipCertificate?
    var ledger: LedgerState

    var plans: AddressPlans
    var address = OwnAddress()
    /// Whether this machine has an IPv4 address or can have one, as the founding was told.
    var isAddressable = true
    /// What this machine says beside its record.
    var facts = MachineFacts()
    /// The addresses of this machine's own networks that others may know.
    var localAddresses: [IPAddress] = []
    /// Where a gateway listens for this machine.
    var mappedAddress: SocketAddress?

    /// What members write about guests was not read since it changed.
    var guestsAreStale = true
    /// The handles of the guests that were removed when a revocation came. The revocation may erase
    /// removals that were not read yet.
    var removalsBeforeRevocation: Set<UInt64> = []
    var zoneContent = ZoneContent()
    /// The newest snapshot of names for the resolver.
    var names: NameTable

    init(_ configuration: NodeConfiguration, restored: RestoredState, at now: BootInstant) {
        node = configuration.identity.node
        token = configuration.token
        hostname = configuration.hostname
        staticKey = configuration.identity.staticKey.publicKey
        listenPort = configuration.listenPort
        fixedIPv4 = configuration.fixedIPv4
        hasClusterData = configuration.hasClusterData
        notesEntry = configuration.notesEntry
        certificate = configuration.certificate
        let verify = token.certificateVerifier()
        self.verify = verify
        var ledgerConfiguration = LedgerConfiguration(
            meshID: token.meshID, signer: configuration.identity.signingKey,
            certificateVerifier: { verify($0)?.nodeID }, root: token.root,
            policyVerifier: Records.isPolicy)
        ledgerConfiguration.quarantine = configuration.quarantine
        ledger = LedgerState(
            configuration: ledgerConfiguration,
            restored: restored.ledgerEntries.compactMap { try? LedgerEntry(decoding: $0) },
            at: now)
        plans = AddressPlans(token, outside: configuration.outsideNetworks)
        names = NameTable(zone: DNSName(configuration.zone) ?? .root)
    }

    var deadline: BootInstant? {
        earlier(ledger.deadline, earlier(zoneContent.membersDue, zoneContent.tableDue))
    }

    /// Where this machine is on its own networks.
    var localEndpoints: [SocketAddress] {
        let overlay = MeshAddressing.prefix(meshID: token.meshID)
        return localAddresses.filter { $0 != address.ipv4 && !overlay.contains($0) }
            .map { SocketAddress(ip: $0, port: listenPort) }
    }
}

/// What decisions about addresses and names look at beside the ledger.
struct MeshView {
    let members: [NodeID: Member]
    let cluster: Cluster
    let guests: Guests
}
