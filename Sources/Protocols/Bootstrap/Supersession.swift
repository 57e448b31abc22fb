import Cryptography
import MeshBase

/// The owner's statement of which clusters another one replaces. An order replaces a server's data
/// only if such a statement lists it. See docs/development/protocols/histories.md.
///
///     size      field
///     4         zeros, where every other order has a generation
///     1         ``Kind``
///     4         number; the highest is in force
///     36        the successor's ``BootstrapID``
///     1 + 36 n  the replaced orders, bootstraps, histories and servers, at most 32
///     64        owner key signature, as for an ``Appointment``
package struct Supersession: AdminOrder, Hashable, Sendable {
    package enum Kind: UInt8, Hashable, Sendable {
        /// The listed clusters follow the order that begins the successor, once it arrives.
        case order = 1
        /// The successor is already certified. The listed clusters join it, and the listed orders
        /// are void.
        case choice = 2
    }

    package let kind: Kind
    package let number: UInt32
    package let successor: BootstrapID
    package let replaced: [BootstrapID]
    /// 64 bytes.
    private(set) var signature: [UInt8] = []

    static let label: String = "edgevpn-swift supersession v1"
    static let prefix: [UInt8] = [0, 0, 0, 0]
    /// Each statement repeats the list of its predecessor, so this bounds the voided drills.
    private static let replacedLimit: Int = 32

    /// - Parameters:
    ///   - replaced: newest first. Those beyond the limit are omitted.
    ///   - sign: signs bytes with the owner key.
    package init(
        _ kind: Kind, number: UInt32, successor: BootstrapID, replaced: [BootstrapID],
        meshID: [UInt8], sign: ([UInt8]) -> [UInt8]
    ) {
        self.kind = kind
        self.number = number
        self.successor = successor
        self.replaced = Array(replaced.prefix(Self.replacedLimit))
        signature = sign(signedBytes(meshID: meshID, policyHash: .zero))
    }

    var fields: [UInt8] {
        var writer = ByteWriter()
        writer.write(raw: Self.prefix + [kind.rawValue])
        writer.write(number)
        successor.encode(into: &writer)
        writer.write(replaced)
        return writer.bytes
    }

    package var encoded: [UInt8] { fields + signature }

    init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readBytes(Self.prefix.count) == Self.prefix,
            let kind = Kind(rawValue: try reader.readByte())
        else { throw .field("kind") }
        self.kind = kind
        number = try reader.readUInt32()
        successor = try BootstrapID(from: &reader)
        replaced = try reader.readBootstrapIDs(limit: Self.replacedLimit)
        signature = try reader.readBytes(64)
        try reader.finish()
    }

    /// Whether the owner has chosen another cluster over `id`.
    package func discards(_ id: BootstrapID) -> Bool { kind == .choice && replaced.contains(id) }

    /// Whether the owner knew of `cluster` when it signed `order`.
    func allows(_ order: BootstrapID, toReplace cluster: BootstrapID) -> Bool {
        successor == order && replaced.contains(cluster)
    }

    /// Two partitions can sign the same number, and all nodes must select the same statement.
    func outranks(_ other: Supersession?) -> Bool {
        guard let other else { return true }
        return (number, sha256(encoded)) > (other.number, sha256(other.encoded))
    }
}

extension BootstrapElection {
    /// Whether the owner has chosen this node's cluster over others.
    var isSuccessor: Bool {
        supersession?.kind == .choice && supersession?.successor == bootstrapID
    }

    mutating func receiveSupersession(_ statement: Supersession, _ context: inout BootstrapContext)
    {
        guard statement.outranks(supersession) else { return context.act(.dropped(.stale)) }
        guard isSignedByAdminKey(statement) else { return context.act(.dropped(.badVote)) }
        orders.supersession = statement
        dropVoidOrders(of: statement, &context)
        if statement.kind == .choice {
            let awaitsOther =
                record.awaitsSuccessor && record.generation != statement.successor.generation
            if statement.discards(bootstrapID) || awaitsOther {
                awaitSuccessor(statement.successor, &context)
            } else if isSuccessor, record.hasContradiction {
                record.hasContradiction = false
                tally = VoteTally()
                save(&context)
            }
        }
        context.act(.superseded(statement))
    }

    /// Leaves this node's cluster for one whose generation may be earlier. The node has forgotten
    /// any votes that it cast there, so it only learns that generation's certificates.
    private mutating func awaitSuccessor(
        _ successor: BootstrapID, _ context: inout BootstrapContext
    ) {
        abortEverything(reason: "an operator chose to keep another cluster", &context)
        begin(successor.generation, &context) {
            $0.awaitsSuccessor = true
            $0.startedGeneration = 0
        }
        tally = VoteTally()
    }

    /// Whether a vote belongs to a cluster over which the owner has chosen another.
    package func isSuperseded(_ statement: VoteStatement) -> Bool {
        guard let supersession, supersession.kind == .choice else { return false }
        let founder: NodeID? =
            switch statement.value {
            case .claim(let claim): claim.owner
            case .outcome(.ready(let owner, _, _)): owner
            case .outcome(.abandoned): nil
            }
        let (generation, successor) = (statement.generation, supersession.successor)
        guard generation == successor.generation else {
            return [founder, nil].contains {
                supersession.discards(BootstrapID(generation: generation, founder: $0))
            }
        }
        guard let chosen = successor.founder, founder != chosen else { return false }
        return record.awaitsSuccessor
            || supersession.discards(BootstrapID(generation: generation, founder: founder))
    }
}
