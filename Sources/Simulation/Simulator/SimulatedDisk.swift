import AdminLog
import ClusterModel
import Cryptography
import Membership
import MeshBase
import MeshNode
import NetAddress

/// The persistent state of one machine.
struct SimulatedDisk {
    /// The files that a node rebuilds, or fetches from members, if they are damaged.
    enum ReplaceableFile: Int, CaseIterable {
        case peers, dht, contacts, timestamp, voters, ledger, discoverySecret
    }

    var identitySeed: UInt64
    /// The certificate that the node issued to itself when it became a voter.
    var certificate: MembershipCertificate?
    /// Everything that a node restores, except for the admin log.
    var state = RestoredState()
    /// The bytes of the ledger entries, now and after the last compaction.
    private var ledgerSize: Int = 0
    private var compactedSize: Int = 0
    var adminLog: [UInt8] = []
    var discoverySecret: SecretBytes?
    var subnetClaims: SubnetClaims = SubnetClaims()
    var datastore = LocalDatastore.none
    /// The address with which the datastore was last set up.
    var clusterAddress: IPAddress?

    /// Whether writes fail. A node waits for a bootstrap vote, so that one is written.
    var isFailing: Bool = false
    /// What the running node writes once the disk works again.
    var unsaved: [DurableRecord] = []

    var savedLeases: SavedLeases {
        SavedLeases(record: state.leases, voters: state.leaseVoters, isWritable: !isFailing)
    }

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
        case .bootstrapping(let bytes): state.bootstrapping = bytes
        case .leases where isFailing, .leaseVoters where isFailing: break
        case _ where isFailing: unsaved.append(record)
        case .leases(let bytes): state.leases = bytes
        case .leaseVoters(let bytes): state.leaseVoters = bytes
        case .certificate(let bytes):
            certificate = try? MembershipCertificate(decoding: bytes)
        case .ledgerEntry(let bytes):
            if LedgerCompaction.isDue(size: ledgerSize, compactedSize: compactedSize),
                let node = node()
            {
                state.ledgerEntries = Array(node.records.ledger.encodedEntries)
                compactedSize = state.ledgerEntries.reduce(0) { $0 + $1.count }
                ledgerSize = compactedSize
            }
            state.ledgerEntries.append(bytes)
            ledgerSize += bytes.count
        case .ledgerShrank, .protection: break
        case .adminLog(let bytes, let isAppended): adminLog = (isAppended ? adminLog : []) + bytes
        case .discoverySecret(let secret): discoverySecret = secret
        case .firstContacts(let bytes): state.firstContacts = bytes
        case .timestamp(let stamp): state.timestamp = stamp
        case .peerCache(let bytes): state.peerCache = bytes
        case .dhtContacts(let bytes): state.dhtContacts = bytes
        }
    }

    mutating func repair() {
        isFailing = false
        for record in unsaved { write(record, of: nil) }
        unsaved = []
    }

    mutating func lose(_ file: ReplaceableFile) {
        switch file {
        case .peers: state.peerCache = nil
        case .dht: state.dhtContacts = nil
        case .contacts: state.firstContacts = nil
        case .timestamp: state.timestamp = nil
        case .voters: state.leaseVoters = nil
        case .ledger: (state.ledgerEntries, ledgerSize, compactedSize) = ([], 0, 0)
        case .discoverySecret: discoverySecret = nil
        }
    }

    func restored(_ configuration: AdminLogConfiguration) -> RestoredState {
        var state = state
        state.adminLog = try? AdminLogInstance(
            configuration, restoring: adminLog, secret: discoverySecret)
        precondition(state.adminLog != nil, "a node restores the admin log that it wrote")
        return state
    }
}
