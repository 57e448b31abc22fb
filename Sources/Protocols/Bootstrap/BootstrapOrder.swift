import Cryptography
import MeshBase

/// A statement about the bootstrap that is signed with the owner key.
protocol AdminOrder {
    static var label: String { get }
    /// The encoding without the signature.
    var fields: [UInt8] { get }
    var signature: [UInt8] { get }
    var encoded: [UInt8] { get }
}

extension AdminOrder {
    func signedBytes(meshID: [UInt8], policyHash: Bytes32) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(shortText: Self.label)
        writer.write(short: meshID)
        writer.write(policyHash)
        return writer.bytes + fields
    }
}

/// Any of the owner's orders, as the API and the ledger deliver it.
package enum BootstrapOrder: Hashable, Sendable {
    case reset(BootstrapReset)
    case choice(SplitBrainChoice)
    case appointment(Appointment)
    case supersession(Supersession)

    /// The released formats have no tag, and differ in their length.
    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        if bytes.starts(with: Supersession.prefix) {
            self = .supersession(try Supersession(decoding: bytes))
        } else if bytes.count == SplitBrainChoice.encodedCount {
            self = .choice(try SplitBrainChoice(decoding: bytes))
        } else if Appointment.encodedRange.contains(bytes.count) {
            self = .appointment(try Appointment(decoding: bytes))
        } else {
            self = .reset(try BootstrapReset(decoding: bytes))
        }
    }

    package var encoded: [UInt8] { statement.encoded }

    /// The bootstrap that the order begins, if it begins one.
    package var begunBootstrap: BootstrapID? {
        switch self {
        case .reset(let order): BootstrapID(generation: order.generation, founder: nil)
        case .appointment(let order) where order.duty.isFounder:
            BootstrapID(generation: order.generation, founder: order.node)
        case .appointment, .choice, .supersession: nil
        }
    }

    fileprivate var statement: any AdminOrder {
        switch self {
        case .reset(let order): order
        case .choice(let order): order
        case .appointment(let order): order
        case .supersession(let order): order
        }
    }
}

extension BootstrapElection {
    /// Applies an order from the ledger.
    package mutating func orderFound(_ order: BootstrapOrder, _ context: inout BootstrapContext) {
        guard policy != nil else { return context.act(.dropped(.noPolicy)) }
        switch order {
        case .reset(let reset): receiveReset(reset, &context)
        case .choice(let choice): receiveChoice(choice, &context)
        case .appointment(let order): receiveAppointment(order, &context)
        case .supersession(let statement): receiveSupersession(statement, &context)
        }
        advance(&context)
    }

    /// Applies an operator's order, or throws an error that explains why it was rejected.
    package mutating func operatorOrder(_ order: BootstrapOrder, _ context: inout BootstrapContext)
        throws(BootstrapCommandError)
    {
        if let problem = problem(with: order) { throw BootstrapCommandError(problem) }
        orderFound(order, &context)
        // Other nodes learn of an order only from a node that follows it.
        guard let held = orders.held.first(where: { $0.id == order.begunBootstrap }) else { return }
        follow(held, &context)
        advance(&context)
    }

    /// Whether the owner has chosen another cluster over the one that `order` begins.
    package func isVoid(_ order: BootstrapOrder) -> Bool {
        order.begunBootstrap.map { supersession?.discards($0) == true } ?? false
    }

    private func problem(with order: BootstrapOrder) -> String? {
        if policy == nil { return votingProblem }
        if let recordProblem { return recordProblem }
        guard isSignedByAdminKey(order.statement) else {
            return "the order is not signed with this mesh's admin key"
        }
        func ifStarted(_ generation: UInt32) -> String? {
            generation > record.generation
                ? nil
                : "generation \(generation) has already started; this node is in generation \(record.generation)"
        }
        switch order {
        case .reset(let reset): return ifStarted(reset.generation)
        case .appointment(let order):
            return order.duty.isFounder ? ifStarted(order.generation) : nil
        case .choice(let choice):
            guard orders.rivals.isEmpty, record.appointment == nil else {
                return "a choice cannot end a generation that has an appointed founder"
            }
            return choice.generation == record.generation
                ? nil : "the choice is for another generation"
        case .supersession(let statement):
            return statement == supersession || statement.number > supersession?.number ?? 0
                ? nil : "the owner key has signed another decision since this one was planned"
        }
    }

    func isSignedByAdminKey(_ order: some AdminOrder) -> Bool {
        if configuration.keptOrders.contains(sha256(order.encoded)) { return true }
        guard let root = configuration.root else { return false }
        return isSigned(order, by: root)
    }

    func isSigned(_ order: some AdminOrder, by key: NodeID) -> Bool {
        let isBoundToPolicy = order is BootstrapReset || order is SplitBrainChoice
        let bytes = order.signedBytes(
            meshID: configuration.meshID, policyHash: isBoundToPolicy ? policyHash : .zero)
        return signer.verify(order.signature, bytes, by: key)
    }
}
