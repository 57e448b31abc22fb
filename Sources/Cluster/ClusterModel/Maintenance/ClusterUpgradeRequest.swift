import Cryptography
import MeshBase

/// The request that the machine running `cluster upgrade` publishes in the ledger bucket `cluster`.
/// A later release may append fields.
package struct ClusterUpgradeRequest: Codable, Hashable, Sendable {
    package static let key = "upgrade"

    package enum Phase: UInt8, Codable, Hashable, Sendable {
        /// Every machine verifies the file.
        case check = 1
        /// The target replaces its K3s binary and restarts K3s.
        case replace = 2
        /// The upgrade has ended.
        case over = 3
    }

    /// Identifies the upgrade.
    package var number: UInt64
    package var phase: Phase
    /// The node to upgrade in phase `replace`.
    package var target: NodeID
    /// SHA-256 of the file.
    package var hash: Bytes32
    /// The file's path on every machine.
    package var path: String
    /// Proves to servers that the publisher knows their shared secret. Agents do not have the
    /// secret.
    package var proof = Bytes32.zero

    /// Within PATH_MAX and the ledger's 4 KiB value limit.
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
        phase = try reader.readCase("phase")
        target = try reader.readNodeID()
        hash = try reader.readBytes32()
        proof = try reader.readBytes32()
        let raw = try reader.readLongBytes(limit: ClusterUpgradeRequest.pathLimit)
        guard let path = String(validating: raw, as: UTF8.self), path.hasPrefix("/"),
            !raw.contains(0)
        else { throw .field("path") }
        self.path = path
    }

    /// An HMAC of all fields except the phase and the target, which the ledger's signature covers.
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

/// One machine's response to an upgrade request. A later release may append fields.
package struct ClusterUpgradeResponse: Hashable, Sendable {
    package static let key = "upgrade-answer"

    package enum State: UInt8, Hashable, Sendable {
        case working = 1
        case done = 2
        case failed = 3
    }

    package var number: UInt64
    package var phase: ClusterUpgradeRequest.Phase
    package var state: State
    /// The error on failure, otherwise the file's version.
    package var text: String

    /// In bytes. The length prefix is one byte.
    static let textLimit = 250

    package init(
        number: UInt64, phase: ClusterUpgradeRequest.Phase, state: State, text: String = ""
    ) {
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
        writer.write(shortText: text, limit: ClusterUpgradeResponse.textLimit)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() >= 1 else { throw .field("version") }
        number = try reader.readUInt64()
        phase = try reader.readCase("phase")
        state = try reader.readCase("state")
        text = try reader.readShortText()
    }
}
