import AdminLog
import ClusterPlan
import Cryptography
import Membership
import MeshBase
import MeshNode
import WireGuard

/// The persistent state of one machine.
struct SimulatedDisk {
    var identitySeed: UInt64
    /// The certificate that the node issued to itself when it became a voter.
    var certificate: MembershipCertificate?
    var founding: [UInt8]?
    var leases: [UInt8]?
    var leaseVoters: [UInt8]?
    var ledgerEntries: [[UInt8]] = []
    /// The number of entries after the last compaction.
    private var rewrittenCount = 0
    var timestamp: TAI64N?
    var peerCache: [UInt8]?
    var dhtContacts: [UInt8]?
    var adminLog: [UInt8] = []
    var discoverySecret: SecretBytes?
    var firstContacts: [UInt8]?
    var datastore = LocalDatastore.none

    init(identitySeed: UInt64) {
        self.identitySeed = identitySeed
    }

    /// The machine's keys.
    var identity: NodeIdentity {
        var keys = SeededGenerator(seed: identitySeed)
        return NodeIdentity(
            signingSeed: SecretBytes(keys.bytes32()), staticSecret: SecretBytes(keys.bytes32()))
    }

    mutating func write(_ record: DurableRecord, of node: @autoclosure () -> Node?) {
        switch record {
        case .founding(let bytes): founding = bytes
        case .leases(let bytes): leases = bytes
        case .leaseVoters(let bytes): leaseVoters = bytes
        case .certificate(let bytes):
            certificate = try? MembershipCertificate(decoding: bytes)
        case .ledgerEntry(let bytes):
            let added = ledgerEntries.count - rewrittenCount
            if added > max(rewrittenCount, Self.rewriteCount), let node = node() {
                ledgerEntries = Array(node.durableLedgerEntries)
                rewrittenCount = ledgerEntries.count
            }
            ledgerEntries.append(bytes)
        case .ledgerShrank: break
        case .adminLog(let bytes, let isAppended): adminLog = (isAppended ? adminLog : []) + bytes
        case .discoverySecret(let secret): discoverySecret = secret
        case .firstContacts(let bytes): firstContacts = bytes
        case .timestamp(let stamp): timestamp = stamp
        case .peerCache(let bytes): peerCache = bytes
        case .dhtContacts(let bytes): dhtContacts = bytes
        }
    }

    /// The ledger file is compacted periodically, as on a real machine.
    private static let rewriteCount = 400

    func restored(_ configuration: AdminLogConfiguration) -> RestoredState {
        var state = RestoredState(
            founding: founding, ledgerEntries: ledgerEntries, timestamp: timestamp,
            peerCache: peerCache, dhtContacts: dhtContacts)
        state.leases = leases
        state.leaseVoters = leaseVoters
        state.firstContacts = firstContacts
        state.adminLog = try? AdminLogInstance(
            configuration, restoring: adminLog, secret: discoverySecret)
        precondition(state.adminLog != nil, "a node restores the admin log that it wrote")
        return state
    }
}
