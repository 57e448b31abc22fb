import Cryptography
import DNS
import Ledger
import Membership
import MeshBase
import NetAddress

/// The node component that maintains the replicated ledger and derives addresses and DNS names from
/// it.
///
///     peer messages, local writes, timers
///          |
///     LedgerState                    persists and replicates      Records+Ledger
///          |  changed entries
///     certificates, machines, revocations -> other components     Records+Entries
///          |  address claims, facts, DNS records
///     IPv4 addresses and the address range       Records+AddressClaims, Records+AddressPlan
///     hostnames and the DNS zone                 ClaimReview, Hostnames, Records+Names
///          |
///     this machine's own record                  Records+OwnRecord
package struct Records: Sendable {
    let node: NodeID
    let token: NetworkToken
    /// The hostname in this machine's record.
    var hostname: String
    var ranking: HostnameRanking
    var claimReview = ClaimReview()
    /// `nil` if this machine has no secret hardware identifier.
    var hardware: HardwareProof?
    let staticKey: StaticPublicKey
    private let listenPort: UInt16
    /// The static IPv4 address, if one is configured.
    let fixedIPv4: IPAddress?
    let hasClusterData: Bool
    let clusterAddress: IPAddress?
    let ipv6: IPAddress
    /// Whether the host has rejected ``ipv6``.
    var lacksIPv6: Bool = false
    package internal(set) var ledger: LedgerState
    /// Whether ``LedgerShare`` applies, because this machine is or can become part of a cluster.
    let reservesLedgerShare: Bool
    /// The node's own entries that its quota had no room for, by bucket and key.
    var postponed: [String: [String: [UInt8]]] = [:]
    /// The forgotten machines whose entries are still in the ledger.
    var hidden: [NodeID: ForgetCause] = [:]

    var plans: MeshAddressRanges
    var address = OwnAddress()
    /// The claims on addresses that several machines want.
    var contestedClaims: [NodeID: IPAddress] = [:]
    /// Whether this machine has or can get an IPv4 address, as last reported to the bootstrap.
    var isAddressable = true
    /// This machine's published facts.
    var facts = MachineFacts()
    /// The local addresses that this machine advertises to peers.
    var localAddresses: [IPAddress] = []
    /// See ``Reachability/forwardedEndpoints``.
    var forwardedEndpoints: [SocketAddress] = []

    /// The handles of the guests that were removed when a revocation came. The revocation may erase
    /// removals that were not read yet.
    var removalsBeforeRevocation: Set<UInt64> = []
    var zoneContent = ZoneContent()
    /// The latest DNS snapshot for the resolver.
    var names: NameTable

    init(
        _ configuration: NodeParameters, restored: RestoredState, rules: MembershipRules,
        at now: BootInstant
    ) {
        node = configuration.identity.node
        token = configuration.token
        hostname = configuration.hostname
        ranking = HostnameRanking(rules.state)
        staticKey = configuration.identity.staticKey.publicKey
        listenPort = configuration.listenPort
        fixedIPv4 = configuration.fixedIPv4
        hasClusterData = configuration.hasClusterData
        reservesLedgerShare =
            configuration.settings.runsDatastore || configuration.token.policy != nil
        clusterAddress = configuration.clusterAddress
        ipv6 = configuration.certificate.ipv6
        var ledgerConfiguration = LedgerConfiguration(
            meshID: token.meshID, signer: configuration.identity.signingKey,
            certificateVerifier: { rules.verify($0)?.nodeID }, root: token.root,
            policyVerifier: Records.isPolicy)
        ledgerConfiguration.quarantine = configuration.quarantine
        ledgerConfiguration.keptPolicies = rules.keptObjects
        ledger = LedgerState(
            configuration: ledgerConfiguration,
            restored: restored.ledgerEntries.compactMap { try? LedgerEntry(decoding: $0) },
            at: now)
        plans = MeshAddressRanges(token, outside: configuration.outsideNetworks)
        names = NameTable(zone: DNSName(configuration.zone) ?? .root)
        var unused: [LedgerAction] = []
        ledger.keepPolicies(keptPolicies(rules), into: &unused)
    }

    var deadline: BootInstant? {
        earlier(
            earlier(ledger.deadline, claimReview.deadline),
            earlier(zoneContent.scanDue, zoneContent.tableDue))
    }

    /// The live entries of one bucket or of all, sorted. Omits those of forgotten machines.
    func entries(bucket: String?) -> [LedgerEntry] {
        let entries =
            bucket.map(ledger.entries)
            ?? ledger.allEntries.filter { !$0.isTombstone }.sorted { $0.id < $1.id }
        return entries.filter { hidden[$0.owner] == nil }
    }

    /// This machine's endpoints on its local networks.
    var localEndpoints: [SocketAddress] {
        let overlay = MeshAddressing.prefix(meshID: token.meshID)
        return localAddresses.filter { $0 != address.ipv4 && !overlay.contains($0) }
            .map { SocketAddress(ip: $0, port: listenPort) }
    }
}

/// The state outside the ledger that address and DNS decisions depend on.
struct RecordInputs {
    let members: [NodeID: Member]
    let cluster: Cluster
    let guests: Guests
    let services: Services

    /// The addresses that a machine takes only if no other is left.
    var yieldingAddresses: Set<IPAddress> { guests.book.ipv4s.union(services.addresses) }
}
