import Cryptography
import MeshBase

/// What an entry of the admin log states.
package enum AdminBody: Hashable, Sendable {
    /// Makes a key an admin. Owner only.
    case appoint(NodeID)
    /// Voids every entry of an admin except those listed by hash. Owner only.
    case dismiss(NodeID, keeping: Set<Bytes32>)
    /// Makes the entry's signer the owner.
    case transfer(OwnerTransfer)
    case invite(InvitationTerms)
    /// Makes nodes members, whatever their credential.
    case admit(Set<NodeID>)
    /// Revokes nodes and closes credentials. Each closing lists the nodes that stay.
    case revoke(Set<NodeID>, closing: [Credential: Set<NodeID>])
    case rotate(SecretRotation)
    /// The access policy, which this module does not interpret.
    case policy(version: UInt64, content: [UInt8])
    /// Signed by a sponsor.
    case join(InvitationUse)
    /// Hides a machine from lists and DNS until its ledger version exceeds `through`.
    case forget(NodeID, through: UInt64)
    /// Records what a revoked machine was given, and closes the cluster's ports outside the mesh.
    case expose(NodeID, Exposure)
    /// States that the operator has dealt with the secrets of revoked machines.
    case acknowledge(Set<NodeID>)
    case assign(NodeID, GroupAssignment)
    /// The keys to which the names in a policy file resolved. `policy` is its entry's hash.
    case names(policy: Bytes32, [String: Bytes32])
    case grant(NodeID, AccessGrant)
    case checkpoint(Checkpoint)
    /// Sets the number of the cluster's servers. Any admin's entry is stored, but only an owner's counts.
    case scale(ServerCount)
    /// Makes a machine the successor of a forgotten one.
    case replace(NodeID, successor: NodeID)
    /// A kind from a later release. It is stored and replicated like any admin's entry.
    case unknown(kind: UInt8, content: [UInt8])
}

/// What entitles a node to a certificate.
package enum Credential: Hashable, Comparable, Sendable {
    /// Every delegation that the owner signed or that its transfer lists.
    case token
    case invitation(issuer: NodeID)
}

/// The body of a `transfer` entry, which the new owner signs.
package struct OwnerTransfer: Hashable, Sendable {
    package let previous: NodeID
    /// The hashes of the log entries that stay valid.
    package let entries: Set<Bytes32>
    /// The SHA-256 hashes of the delegations, ledger entries and cluster resets and choices that
    /// previous owners signed and that stay valid.
    package let objects: Set<Bytes32>
    /// The previous owner's signature. Without it, only nodes with the `owner` setting follow.
    package private(set) var consent: Signature?

    package init(previous: NodeID, entries: Set<Bytes32>, objects: Set<Bytes32>) {
        self.previous = previous
        self.entries = entries
        self.objects = objects
    }

    /// Returns the transfer with the previous owner's signature.
    package func signed(by key: SigningKey, to owner: NodeID, meshID: [UInt8]) -> OwnerTransfer {
        var transfer = self
        transfer.consent = key.sign(consentBytes(to: owner, meshID: meshID))
        return transfer
    }

    func consentBytes(to owner: NodeID, meshID: [UInt8]) -> [UInt8] {
        signedBytes("owner transfer", meshID, owner.bytes.bytes + fields)
    }

    fileprivate var fields: [UInt8] {
        var writer = ByteWriter()
        writer.write(previous)
        writer.write(set: entries)
        writer.write(set: objects)
        return writer.bytes
    }

    fileprivate init(from reader: inout ByteReader) throws(DecodingFailure) {
        previous = try reader.readNodeID()
        entries = try reader.readSet()
        objects = try reader.readSet()
        if try reader.readFlag() { consent = try reader.readSignature() }
    }
}

/// The body of an `invite` entry.
package struct InvitationTerms: Hashable, Sendable {
    /// The key that certifies the invited nodes. Its private half is in the invitation's token.
    package let issuer: NodeID
    /// Seconds since 1970 on the sponsor's clock.
    package let validity: ClosedRange<Int64>
    package let groups: Set<String>
    /// The number of uses that each sponsor may grant.
    package let sponsors: [NodeID: UInt16]

    /// The validity of an invitation that never expires, whatever the sponsor's clock shows.
    package static let always = Int64.min...Int64.max

    package init(
        issuer: NodeID, validity: ClosedRange<Int64>, groups: Set<String>,
        sponsors: [NodeID: UInt16]
    ) {
        self.issuer = issuer
        self.validity = validity
        self.groups = groups
        self.sponsors = sponsors
    }

    package var uses: Int { sponsors.values.reduce(0) { $0 + Int($1) } }

    /// The use numbers of `sponsor`. Ranges follow each other by node ID, so they are disjoint.
    package func useNumbers(of sponsor: NodeID) -> Range<Int> {
        let first = sponsors.reduce(0) { $0 + ($1.key < sponsor ? Int($1.value) : 0) }
        return first..<first + Int(sponsors[sponsor] ?? 0)
    }

    /// Whether `name` has 1 to 63 lowercase letters, digits, hyphens and underscores.
    package static func isValidGroup(_ name: String) -> Bool {
        (1...63).contains(name.utf8.count)
            && name.utf8.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789-_".utf8.contains)
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(issuer)
        writer.write(UInt64(bitPattern: validity.lowerBound))
        writer.write(UInt64(bitPattern: validity.upperBound))
        writer.write(groups: groups)
        writer.write(nodes: Set(sponsors.keys))
        for (_, uses) in sponsors.sorted(by: { $0.key < $1.key }) { writer.write(uses) }
    }

    fileprivate init(from reader: inout ByteReader) throws(DecodingFailure) {
        issuer = try reader.readNodeID()
        let start = Int64(bitPattern: try reader.readUInt64())
        let end = Int64(bitPattern: try reader.readUInt64())
        guard start <= end else { throw .field("validity") }
        validity = start...end
        groups = try reader.readGroups()
        var shares: [NodeID: UInt16] = [:]
        for sponsor in try reader.readNodes().sorted() { shares[sponsor] = try reader.readUInt16() }
        sponsors = shares
        guard (1...AdminLimits.sponsors).contains(shares.count), !shares.values.contains(0) else {
            throw .field("sponsors")
        }
        guard uses <= AdminLimits.uses else { throw .field("uses") }
    }
}

/// The body of a `join` entry.
package struct InvitationUse: Hashable, Sendable {
    /// The hash of the `invite` entry.
    package let invitation: Bytes32
    package let number: UInt16
    package let node: NodeID

    package init(invitation: Bytes32, number: UInt16, node: NodeID) {
        self.invitation = invitation
        self.number = number
        self.node = node
    }
}

/// The body of a `rotate` entry.
package struct SecretRotation: Hashable, Sendable {
    package let version: UInt64
    package let secretHash: Bytes32
    /// The signer's ``AdminState/revocationDigest``.
    package let digest: Bytes32

    package init(version: UInt64, secretHash: Bytes32, digest: Bytes32) {
        self.version = version
        self.secretHash = secretHash
        self.digest = digest
    }

    /// The public name of a discovery secret, independent of the keys derived from the secret.
    package static func hash(of secret: SecretBytes) -> Bytes32 {
        sha256(deriveKey(from: secret, label: "discovery secret hash").exposedCopy())
    }
}

extension AdminBody {
    var kind: UInt8 {
        switch self {
        case .appoint: 1
        case .dismiss: 2
        case .transfer: 3
        case .invite: 4
        case .admit: 5
        case .revoke: 6
        case .rotate: 7
        case .policy: 8
        case .join: 9
        case .forget: 10
        case .expose: 11
        case .acknowledge: 12
        case .assign: 13
        case .names: 14
        case .grant: 15
        case .checkpoint: 16
        case .scale: 17
        case .replace: 18
        case .unknown(let kind, _): kind
        }
    }

    /// Whether only the owner's own signature validates the entry.
    var isOwnerOnly: Bool { (1...3).contains(kind) }

    /// Whether the entry can make other admins' entries invalid.
    package var voidsEntries: Bool { kind == 2 || kind == 3 }

    var encoded: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .appoint(let admin):
            writer.write(admin)
        case .dismiss(let admin, let kept):
            writer.write(admin)
            writer.write(set: kept)
        case .transfer(let transfer):
            writer.write(raw: transfer.fields)
            writer.write(UInt8(transfer.consent == nil ? 0 : 1))
            writer.write(raw: transfer.consent?.bytes ?? [])
        case .invite(let terms):
            terms.encode(into: &writer)
        case .admit(let nodes):
            writer.write(nodes: nodes)
        case .revoke(let nodes, let closings):
            writer.write(nodes: nodes)
            writer.write(UInt32(clamping: closings.count))
            for (credential, kept) in closings.sorted(by: { $0.key < $1.key }) {
                writer.write(UInt8(credential == .token ? 0 : 1))
                if case .invitation(let issuer) = credential { writer.write(issuer) }
                writer.write(nodes: kept)
            }
        case .rotate(let rotation):
            writer.write(rotation.version)
            writer.write(rotation.secretHash)
            writer.write(rotation.digest)
        case .policy(let version, let content):
            writer.write(version)
            writer.write(raw: content)
        case .join(let use):
            writer.write(use.invitation)
            writer.write(use.number)
            writer.write(use.node)
        case .forget(let node, let version):
            writer.write(node)
            writer.write(version)
        case .expose(let node, let exposure):
            writer.write(node)
            writer.write(shortText: exposure.datastore)
            writer.write(UInt8(exposure.wasServer ? 1 : 0))
        case .acknowledge(let nodes):
            writer.write(nodes: nodes)
        case .grant(let node, let grant):
            writer.write(node)
            writer.write(grant.version)
            writer.write(grant.access)
        case .assign(let node, let assignment):
            writer.write(node)
            writer.write(assignment.version)
            writer.write(groups: assignment.groups)
        case .names(let policy, let names):
            writer.write(policy)
            for (name, key) in names.sorted(by: { $0.key < $1.key }) {
                writer.write(shortText: name, limit: 255)
                writer.write(key)
            }
        case .checkpoint(let checkpoint):
            checkpoint.encode(into: &writer)
        case .replace(let node, let successor):
            writer.write(node.bytes)
            writer.write(successor.bytes)
        case .scale(let servers):
            writer.write(servers.version)
            writer.write(UInt8(clamping: servers.count))
        case .unknown(_, let content):
            writer.write(raw: content)
        }
        return writer.bytes
    }

    init(kind: UInt8, decoding content: [UInt8], signer: NodeID) throws(DecodingFailure) {
        var reader = ByteReader(content)
        switch kind {
        case 1: self = .appoint(try reader.readNodeID())
        case 2: self = .dismiss(try reader.readNodeID(), keeping: try reader.readSet())
        case 3: self = .transfer(try OwnerTransfer(from: &reader))
        case 4: self = .invite(try InvitationTerms(from: &reader))
        case 5: self = .admit(try reader.readNodes())
        case 6: self = .revoke(try reader.readNodes(), closing: try Self.readClosings(&reader))
        case 7:
            self = .rotate(
                SecretRotation(
                    version: try reader.readUInt64(), secretHash: try reader.readBytes32(),
                    digest: try reader.readBytes32()))
        case 8: self = .policy(version: try reader.readUInt64(), content: reader.readRest())
        case 9:
            self = .join(
                InvitationUse(
                    invitation: try reader.readBytes32(), number: try reader.readUInt16(),
                    node: try reader.readNodeID()))
        case 10: self = .forget(try reader.readNodeID(), through: try reader.readUInt64())
        default:
            self =
                (try? AdminBody(extensionKind: kind, decoding: reader.readRest()))
                ?? .unknown(kind: kind, content: content)
        }
        try reader.finish()
        // These three kinds start with a key, which must not be the owner's own.
        if isOwnerOnly, content.starts(with: signer.bytes.bytes) { throw .field("key") }
    }

    private static func readClosings(
        _ reader: inout ByteReader
    ) throws(DecodingFailure) -> [Credential: Set<NodeID>] {
        var closings: [Credential: Set<NodeID>] = [:]
        var last: Credential?
        for _ in 0..<(try reader.readUInt32()) {
            let credential: Credential =
                try reader.readFlag() ? .invitation(issuer: try reader.readNodeID()) : .token
            if let last, last >= credential { throw .field("order") }
            closings[credential] = try reader.readNodes()
            last = credential
        }
        return closings
    }
}
