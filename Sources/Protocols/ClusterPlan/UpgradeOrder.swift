import Cryptography
import MeshBase

/// What the machine on which `cluster upgrade` was said asks of the others; a fact in the ledger
/// bucket `cluster`. A later release may append fields.
package struct UpgradeOrder: Hashable, Sendable {
    package static let key = "upgrade"

    package enum Phase: UInt8, Hashable, Sendable {
        /// All: look at the file.
        case check = 1
        /// One: put it in K3s' place and start K3s again.
        case replace = 2
        /// Nobody has to do anything any more.
        case over = 3
    }

    /// Which upgrade; another one has another number.
    package var number: UInt64
    package var phase: Phase
    /// Of `replace`.
    package var target: NodeID
    /// SHA-256 of the file.
    package var hash: Bytes32
    /// Where it is on every machine.
    package var path: String
    /// Shows servers that the owner knows their secret. Agents do not know it.
    package var proof = Bytes32.zero

    /// PATH_MAX, and room in the ledger's 4 KiB.
    package static let pathLimit = 3_000

    package init(
        number: UInt64, phase: Phase, target: NodeID = NodeID(.zero), hash: Bytes32, path: String
    ) {
        self.number = number
        self.phase = phase
        self.target = target
        self.hash = hash
        self.path = path
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(1))
        writer.write(number)
        writer.write(phase.rawValue)
        writer.write(target.bytes)
        writer.write(hash)
        writer.write(proof)
        writer.write(long: Array(path.utf8))
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() >= 1 else { throw .field("version") }
        number = try reader.readUInt64()
        guard let phase = Phase(rawValue: try reader.readByte()) else { throw .field("phase") }
        self.phase = phase
        target = try reader.readNodeID()
        hash = try reader.readBytes32()
        proof = try reader.readBytes32()
        let raw = try reader.readLongBytes(limit: UpgradeOrder.pathLimit)
        guard let path = String(validating: raw, as: UTF8.self), path.hasPrefix("/"),
            !raw.contains(0)
        else { throw .field("path") }
        self.path = path
    }

    /// Of everything but the phase and the target, which the ledger's signature covers.
    package func proof(of owner: NodeID, secret: [UInt8]) -> Bytes32 {
        var writer = ByteWriter()
        writer.write(short: Array("edgevpn-swift cluster upgrade v1".utf8))
        writer.write(owner.bytes)
        writer.write(number)
        writer.write(hash)
        writer.write(long: Array(path.utf8))
        return hmacSHA256(key: secret, writer.bytes)
    }
}

/// What came of an order on one machine. A later release may append fields.
package struct UpgradeAnswer: Hashable, Sendable {
    package static let key = "upgrade-answer"

    package enum State: UInt8, Hashable, Sendable {
        case working = 1
        case done = 2
        case failed = 3
    }

    package var number: UInt64
    package var phase: UpgradeOrder.Phase
    package var state: State
    /// Why it failed; else the version of the file.
    package var text: String

    /// Bytes: its length is one of them.
    static let textLimit = 250

    package init(number: UInt64, phase: UpgradeOrder.Phase, state: State, text: String = "") {
        self.number = number
        self.phase = phase
        self.state = state
        self.text = text
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(1))
        writer.write(number)
        writer.write(phase.rawValue)
        writer.write(state.rawValue)
        writer.write(shortText: text, limit: UpgradeAnswer.textLimit)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() >= 1 else { throw .field("version") }
        number = try reader.readUInt64()
        guard let phase = UpgradeOrder.Phase(rawValue: try reader.readByte()) else {
            throw .field("phase")
        }
        self.phase = phase
        guard let state = State(rawValue: try reader.readByte()) else { throw .field("state") }
        self.state = state
        text = try reader.readShortText()
    }
}
