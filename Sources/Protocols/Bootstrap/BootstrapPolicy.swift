import Cryptography
import MeshBase

/// The bootstrap policy: which nodes may bootstrap the cluster, and how many must agree.
///
/// It is part of the token, is signed with the admin key and never changes, so all nodes use the
/// same numbers. Every bootstrap message carries its hash, so a node with a different policy cannot
/// affect the result.
///
///     size  field
///     1     layout version, 1
///     1     mode
///     2     T, machines that may ever vote
///     2     f, voters that may lose their disk
///     2     S, servers of the datastore
///     4     minutes until takeover, 0 = manual
///     32    the designated node, in mode `designated` only
package struct BootstrapPolicy: Hashable, Sendable {
    package enum Mode: Hashable, Sendable {
        /// Any voter may bootstrap. Token holders are trusted not to create extra voters.
        case count
        /// Like `count`, but voter certificates come from an issuer that is not in the token.
        case voters
        /// Only this node may bootstrap.
        case designated(NodeID)
        /// One voter, which bootstraps when an operator runs `cluster init`.
        case single
        /// Any voter may bootstrap, but only when an operator runs `cluster init` on it.
        case external
    }

    package enum Takeover: Hashable, Sendable {
        /// Only an operator can start a takeover.
        case manual
        /// Voters take over from a founder that has been unresponsive for this long.
        case minutes(Int)
    }

    package var mode: Mode
    /// T: the number of machines that may ever vote.
    package var voterLimit: Int
    /// f: how many voters may lose their disk, and with it their votes.
    package var diskLosses: Int
    /// S: the target number of servers.
    package var servers: Int
    package var takeover: Takeover

    /// More voters would only make certificates larger and the bootstrap slower.
    package static let voterLimitMaximum = 64
    /// 30 days.
    package static let takeoverMaximum = 43_200
    private static let layoutVersion: UInt8 = 1

    /// Defaults: f = 1 (0 for one voter); S = 3 with three or more voters, otherwise 1.
    package init(
        mode: Mode = .count, voterLimit: Int, diskLosses: Int? = nil, servers: Int? = nil,
        takeover: Takeover = .manual
    ) {
        self.mode = mode
        self.voterLimit = voterLimit
        self.diskLosses = diskLosses ?? (voterLimit == 1 ? 0 : 1)
        self.servers = servers ?? (voterLimit >= 3 ? 3 : 1)
        self.takeover = takeover
    }

    /// T + f: the maximum number of voter identities, since a wiped machine gets a new one.
    package var identityLimit: Int { voterLimit + diskLosses }

    /// q = ⌊(T+f)/2⌋ + 1, the smallest size at which any two subsets of T + f voters intersect.
    package var quorum: Int { identityLimit / 2 + 1 }

    /// How many machines with `role: server` may bootstrap with the votes of agents. Any two such
    /// groups share a server that has kept its disk, unless there is only one server.
    package var serverQuorum: Int { min(servers, (servers + diskLosses) / 2 + 1) }

    /// Returns the quorum when `known` identities, live or dead, have become voters.
    ///
    /// Up to T + f, it is ``quorum``. Beyond that, two groups of q voters that know of each other
    /// could decide independently, so all but the f voters that may have lost their disk must
    /// agree.
    package func quorum(knowing known: Int) -> Int {
        known <= identityLimit ? quorum : max(quorum, known - diskLosses)
    }

    /// Whether the token alone is enough to bootstrap. It is not with q = 1, because two isolated
    /// machines would each be a quorum.
    package var foundsFromTokenAlone: Bool {
        switch mode {
        case .count, .voters: quorum > 1
        case .designated: true
        case .single, .external: false
        }
    }

    /// Identifies the policy in every message and signature.
    package var hash: Bytes32 {
        sha256(Array("edgevpn-swift genesis policy v1".utf8) + encoded)
    }
}

/// A validation error in a policy, with a suggested fix.
package struct BootstrapPolicyProblem: Error, Hashable, Sendable, CustomStringConvertible {
    /// The affected option of `token new`.
    package let option: String
    package let text: String

    package var description: String { "\(option): \(text)" }
}

extension BootstrapPolicy {
    /// All validation errors; empty if the policy is valid.
    package var problems: [BootstrapPolicyProblem] {
        var found: [BootstrapPolicyProblem] = []
        func refuse(_ option: String, _ text: String) {
            found.append(BootstrapPolicyProblem(option: option, text: text))
        }
        let limit = Self.voterLimitMaximum
        let countIsUsable = (1...limit).contains(voterLimit)
        if !countIsUsable {
            refuse("--nodes", "\(voterLimit) is not between 1 and \(limit)")
        }
        if mode == .single, voterLimit != 1 {
            refuse("--nodes", "--genesis single requires exactly 1 voter, not \(voterLimit)")
        }
        if !(0...limit).contains(diskLosses) {
            refuse("--disk-losses", "\(diskLosses) is not between 0 and \(limit)")
        } else if countIsUsable, quorum > voterLimit {
            refuse(
                "--disk-losses",
                "\(voterLimit) voters with \(diskLosses) disk losses need a quorum of \(quorum), "
                    + "which exceeds the number of voters; use at most \(voterLimit - 1)")
        }
        if servers < 1 || servers.isMultiple(of: 2) {
            refuse("--servers", "\(servers) is not an odd number of servers; use 1, 3 or 5")
        } else if countIsUsable, servers > voterLimit {
            refuse(
                "--servers",
                "the number of servers (\(servers)) exceeds the number of voters (\(voterLimit))")
        }
        if case .minutes(let minutes) = takeover, !(1...Self.takeoverMaximum).contains(minutes) {
            refuse("--takeover", "\(minutes) is not between 1 and \(Self.takeoverMaximum) minutes")
        }
        return found
    }

    /// The layout in the type's documentation.
    ///
    /// - Precondition: ``problems`` is empty.
    package var encoded: [UInt8] {
        precondition(problems.isEmpty, "only a usable policy has an encoding")
        var writer = ByteWriter(capacity: 44)
        writer.write(Self.layoutVersion)
        writer.write(modeNumber)
        writer.write(UInt16(voterLimit))
        writer.write(UInt16(diskLosses))
        writer.write(UInt16(servers))
        switch takeover {
        case .manual: writer.write(UInt32(0))
        case .minutes(let minutes): writer.write(UInt32(minutes))
        }
        if case .designated(let node) = mode { writer.write(node) }
        return writer.bytes
    }

    /// Parses ``encoded``. Rejects a policy that has ``problems``.
    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() == Self.layoutVersion else { throw .field("layout version") }
        let number = try reader.readByte()
        voterLimit = Int(try reader.readUInt16())
        diskLosses = Int(try reader.readUInt16())
        servers = Int(try reader.readUInt16())
        let minutes = Int(try reader.readUInt32())
        takeover = minutes == 0 ? .manual : .minutes(minutes)
        switch number {
        case 0: mode = .count
        case 1: mode = .voters
        case 2: mode = .designated(try reader.readNodeID())
        case 3: mode = .single
        case 4: mode = .external
        default: throw .field("genesis mode")
        }
        try reader.finish()
        guard problems.isEmpty else { throw .field("genesis policy") }
    }

    private var modeNumber: UInt8 {
        switch mode {
        case .count: 0
        case .voters: 1
        case .designated: 2
        case .single: 3
        case .external: 4
        }
    }
}
