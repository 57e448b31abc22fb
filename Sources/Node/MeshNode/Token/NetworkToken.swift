import Bootstrap
import Cryptography
import Membership
import MeshBase
import NetAddress

/// The secret string that defines a mesh and lets a machine join it.
///
///     evpn1 + base64url( layout | first 4 bytes of SHA-256(layout) )
///
/// The layout is in docs/development/protocols/token.md. The text is a secret; ``description`` is
/// not.
package struct NetworkToken: Sendable {
    /// 16 bytes that identify the mesh.
    package var meshID: [UInt8]
    /// The public admin key (Ed25519), which signs issuers and the policy.
    package var root: NodeID
    /// Lets machines recognize each other before they have a tunnel.
    package var discoverySecret: SecretBytes
    /// An input to every tunnel's pre-shared key.
    package var admissionSecret: SecretBytes
    package var epoch: UInt32
    /// The mesh's name: the first label of its DNS zone.
    package var name: String
    /// The mesh's IPv4 address range.
    package var ipv4Range: IPPrefix
    /// In bytes. It is the same on every machine and never changes.
    package var mtu: UInt16
    package var dht: DHTMode
    /// Initial peer addresses, as `host:port`.
    package var peerHints: [String]
    /// Delegated issuers with their private keys, most privileged first.
    package var issuers: [TokenIssuer]
    /// Admin-signed grants that let individual machines vote, as in `voters` mode.
    package var voterGrants: [IssuerDelegation] = []
    /// The signed bootstrap policy. Without one, no cluster is bootstrapped.
    package var policy: BootstrapPolicy?
    var policySignature: Signature?
    /// The mesh's owner when this invitation was created; `nil` unless the token is an invitation.
    package internal(set) var invitationOwner: NodeID?
    /// A byte of flags, if any is set, and the fields of later releases.
    private var trailingFields: [UInt8] = []
    /// Whether this value was derived from an edgevpn token. Not stored in the text.
    package var isDerived: Bool { derivedOwnerKey != nil }
    /// The key that owns such a mesh until a transfer. The token's text does not store it.
    package internal(set) var derivedOwnerKey: SigningKey?

    /// Whether ``policy`` comes from this machine's cloud-config, so that other machines may have
    /// another. The text stores it, because the Kairos provider passes the token on in a file.
    package var hasLocalPolicy: Bool {
        get { self[flag: 1] }
        set { self[flag: 1] = newValue }
    }

    /// Whether a machine stored this token when the mesh had a cluster; see ``afterBootstrap``.
    package private(set) var isFromCluster: Bool {
        get { self[flag: 2] }
        set { self[flag: 2] = newValue }
    }

    private subscript(flag bit: UInt8) -> Bool {
        get { (trailingFields.first ?? 0) & bit != 0 }
        set {
            let flags = (trailingFields.first ?? 0) & ~bit | (newValue ? bit : 0)
            trailingFields = [flags] + trailingFields.dropFirst()
        }
    }

    package static let prefix = "evpn1"
    package static let defaultMTU: UInt16 = 1_420
    /// Version 2 has voter grants; a token without any is written as version 1. Version 3 is an
    /// invitation.
    static let layoutVersion: UInt8 = 3
    /// The maximum number of voters in a policy.
    static let voterGrantLimit = BootstrapPolicy.voterLimitMaximum
    static let checksumCount = 4
    /// Bounds the parser's input. Far more than any token needs.
    static let textLimit = 16_384
    static let hintLimit = 16
}

/// Which DHT, if any, the node uses to discover members.
package enum DHTMode: UInt8, Sendable, CaseIterable {
    case off = 0
    case `private` = 1
    case `public` = 2
}

/// An issuer of membership certificates whose private key is in the token.
package struct TokenIssuer: Sendable {
    package var delegation: IssuerDelegation
    package var key: SigningKey

    package init(delegation: IssuerDelegation, key: SigningKey) {
        self.delegation = delegation
        self.key = key
    }
}

/// The options of `token new`.
package struct TokenRequest: Sendable {
    package var name = "mesh"
    package var ipv4Range = IPPrefix(.v4(0x0A01_0000), length: 16)
    package var mtu = NetworkToken.defaultMTU
    package var dht = DHTMode.public
    package var peerHints: [String] = []
    package var policy: BootstrapPolicy?

    package init() {}
}

/// The reason why a token is invalid.
package enum TokenProblem: Error, Hashable, Sendable, CustomStringConvertible {
    case notAToken
    case garbled
    case newerVersion(UInt8)
    case badSignature(String)
    case badField(String)

    package var description: String {
        switch self {
        case .notAToken: "this is not an edgevpn-swift token: it does not begin with evpn1"
        case .garbled: "the token is corrupt or truncated: its checksum does not match"
        case .newerVersion(let version):
            "the token has format version \(version), which this release does not support"
        case .badSignature(let what): "the token's \(what) is not signed by the mesh's admin key"
        case .badField(let field): "the token's \(field) is not valid"
        }
    }
}

extension NetworkToken: CustomStringConvertible {
    /// The mesh ID and name, without any secret.
    package var description: String { "mesh \(name) (\(meshID.hex))" }
}

// MARK: - Creation

extension NetworkToken {
    /// Creates a new mesh.
    ///
    /// - Parameter random: a generator backed by the kernel, the only source of the secrets.
    /// - Returns: the token, and the admin key, which is not in the token. Without that key you
    ///   cannot reset the bootstrap or revoke an issuer.
    package static func make(
        _ request: TokenRequest, random: inout some RandomNumberGenerator
    ) throws(TokenProblem) -> (token: NetworkToken, rootKey: SigningKey) {
        guard isValidName(request.name) else { throw .badField("name") }
        guard let plan = request.ipv4Range, isValidAddressRange(plan) else {
            throw .badField("IPv4 range")
        }
        guard (1_280...9_000).contains(request.mtu) else { throw .badField("MTU") }
        guard request.peerHints.count <= hintLimit,
            request.peerHints.allSatisfy({ splitHostPort($0) != nil && $0.utf8.count <= 255 })
        else { throw .badField("peer hints") }
        func secret() -> SecretBytes {
            var bytes = (0..<32).map { _ in UInt8.random(in: .min ... .max, using: &random) }
            defer { zeroize(&bytes) }
            return SecretBytes(copying: bytes)
        }
        let rootKey = SigningKey(seed: secret())
        let meshID = (0..<16).map { _ in UInt8.random(in: .min ... .max, using: &random) }
        // In `voters` mode, no key in the token can issue a voter certificate.
        let isOpen = request.policy?.mode != .voters
        let granted: [MembershipRoles] = (isOpen ? [[.member, .voter]] : []) + [.member]
        let issuers = granted.map { roles in
            let key = SigningKey(seed: secret())
            let delegation = IssuerDelegation.issue(
                issuer: key.publicKey, roles: roles, epoch: 0, meshID: meshID, rootKey: rootKey)
            return TokenIssuer(delegation: delegation, key: key)
        }
        var token = NetworkToken(
            meshID: meshID, root: rootKey.publicKey, discoverySecret: secret(),
            admissionSecret: secret(), epoch: 0, name: request.name, ipv4Range: plan,
            mtu: request.mtu, dht: request.dht, peerHints: request.peerHints, issuers: issuers,
            policy: request.policy, policySignature: nil)
        if let policy = request.policy {
            token.policySignature = rootKey.sign(policySignedBytes(policy, meshID: meshID))
        }
        return (token, rootKey)
    }

    /// Returns the token for additional machines, which may join but never vote.
    package func grown() -> NetworkToken {
        var token = self
        token.issuers = issuers.filter { !$0.delegation.roles.contains(.voter) }
        token.voterGrants = []
        return token
    }

    /// The token that replaces this one on a machine once the mesh has a cluster.
    ///
    /// `nil` if this token creates no voters, or comes from an edgevpn token, which yields every key.
    package var afterBootstrap: NetworkToken? {
        guard grantsVoters, !isDerived, !hasLocalPolicy else { return nil }
        var token = grown()
        token.isFromCluster = true
        return token
    }

    /// Returns the token with an admin-signed grant that lets `node` vote.
    ///
    /// - Throws: `badSignature` if the key is another mesh's, or `badField` if the token is full.
    package func granting(voter node: NodeID, rootKey: SigningKey) throws(TokenProblem)
        -> NetworkToken
    {
        guard rootKey.publicKey == root else { throw .badSignature("voter") }
        var token = self
        token.voterGrants.removeAll { $0.issuer == node }
        guard token.voterGrants.count < Self.voterGrantLimit else { throw .badField("voters") }
        token.voterGrants.append(
            IssuerDelegation.issue(
                issuer: node, roles: [.member, .voter, .personal], epoch: epoch, meshID: meshID,
                rootKey: rootKey))
        return token
    }

    /// Whether any holder may become a voter.
    package var grantsVoters: Bool {
        issuers.contains { $0.delegation.roles.contains(.voter) }
    }

    /// Returns the issuer that certifies this key's machine for `roles`: one of the token's, or
    /// else the machine itself if it has a grant.
    package func issuer(for roles: MembershipRoles, of key: SigningKey) -> TokenIssuer? {
        if let open = issuer(for: roles) { return open }
        let grant = voterGrants.first { $0.issuer == key.publicKey }
        guard let grant, grant.roles.isSuperset(of: roles) else { return nil }
        return TokenIssuer(delegation: grant, key: key)
    }

    /// Returns the least privileged issuer that can grant `roles`.
    package func issuer(for roles: MembershipRoles) -> TokenIssuer? {
        issuers.last { $0.delegation.roles.isSuperset(of: roles) }
    }

    /// Lower-case letters, digits and inner hyphens, at most 32: it becomes a DNS label.
    package static func isValidName(_ name: String) -> Bool {
        name.utf8.count <= 32 && MachineRecord.isValidHostname(name) && name == name.lowercased()
    }

    /// Whether `plan` is a unicast IPv4 prefix from /8 to /28: large enough for a mesh, but not
    /// most of the address space.
    package static func isValidAddressRange(_ plan: IPPrefix) -> Bool {
        plan.address.isIPv4 && (8...28).contains(plan.length) && !plan.address.isMulticast
            && !plan.address.isLoopback && !plan.address.isLinkLocal
    }

    static func policySignedBytes(_ policy: BootstrapPolicy, meshID: [UInt8]) -> [UInt8] {
        Array("edgevpn-swift token policy v1".utf8) + meshID + policy.encoded
    }
}

// MARK: - Text

extension NetworkToken {
    /// The secret text: one line without spaces.
    package var text: String {
        var writer = ByteWriter(capacity: 1_024)
        let isFirstLayout = voterGrants.isEmpty && trailingFields.isEmpty
        writer.write(UInt8(isInvitation ? 3 : isFirstLayout ? 1 : 2))
        writer.write(raw: meshID)
        writer.write(root)
        writer.write(raw: discoverySecret.exposedCopy())
        writer.write(raw: admissionSecret.exposedCopy())
        writer.write(epoch)
        writer.write(shortText: name)
        writer.write(raw: ipv4Range.address.bytes)
        writer.write(UInt8(ipv4Range.length))
        writer.write(mtu)
        writer.write(dht.rawValue)
        writer.write(UInt8(peerHints.count))
        for hint in peerHints { writer.write(shortText: hint) }
        writer.write(UInt8(issuers.count))
        for issuer in issuers {
            issuer.delegation.encode(into: &writer)
            writer.write(raw: issuer.key.seed.exposedCopy())
        }
        writer.write(long: policy?.encoded ?? [])
        if let policySignature { writer.write(raw: policySignature.bytes) }
        if let invitationOwner {
            writer.write(invitationOwner)
        } else if !isFirstLayout {
            writer.write(UInt8(voterGrants.count))
            for grant in voterGrants { grant.encode(into: &writer) }
        }
        writer.write(raw: trailingFields)
        let checksum = sha256(writer.bytes).bytes.prefix(Self.checksumCount)
        return Self.prefix + (writer.bytes + checksum).base64URL
    }

    /// Parses a token and verifies all its signatures against the admin public key in it.
    ///
    /// - Parameter text: the token, which may be quoted, wrapped or prefixed with `EDGEVPN_TOKEN=`.
    package init(parsing text: String) throws(TokenProblem) {
        guard let digits = Self.digits(in: text) else { throw .notAToken }
        guard digits.utf8.count <= Self.textLimit, var bytes = [UInt8](base64URL: digits),
            bytes.count > Self.checksumCount
        else { throw .garbled }
        defer { zeroize(&bytes) }
        var layout = Array(bytes.dropLast(Self.checksumCount))
        defer { zeroize(&layout) }
        guard
            sha256(layout).bytes.prefix(Self.checksumCount)
                == bytes.suffix(Self.checksumCount)
        else { throw .garbled }
        guard (1...Self.layoutVersion).contains(layout[0]) else { throw .newerVersion(layout[0]) }
        do {
            try self.init(layout: layout)
        } catch let problem as TokenProblem {
            throw problem
        } catch {
            throw .garbled
        }
        try verify()
    }

    /// Returns the text after the prefix, or `nil` if the prefix is missing or follows anything but
    /// a variable name.
    private static func digits(in text: String) -> Substring? {
        let lines = String(decoding: normalizedText(text.utf8.prefix(4 * textLimit)), as: UTF8.self)
            .split(separator: "\n").filter { !$0.hasPrefix("#") }
        let word = lines.joined().filter { !$0.isWhitespace && !"\"'`\\“”‘’".contains($0) }
        guard let start = word.firstRange(of: prefix) else { return nil }
        let name = word[..<start.lowerBound]
        guard name.isEmpty || name.last == "=" || name.last == ":" else { return nil }
        return word[start.upperBound...]
    }

    private init(layout: [UInt8]) throws {
        var reader = ByteReader(layout)
        let version = try reader.readByte()
        meshID = try reader.readBytes(16)
        root = try reader.readNodeID()
        discoverySecret = SecretBytes(copying: try reader.readBytes(32))
        admissionSecret = SecretBytes(copying: try reader.readBytes(32))
        epoch = try reader.readUInt32()
        name = try reader.readShortText()
        guard let address = IPAddress(bytes: try reader.readBytes(4)),
            let plan = IPPrefix(address, length: Int(try reader.readByte()))
        else { throw TokenProblem.badField("IPv4 range") }
        ipv4Range = plan
        mtu = try reader.readUInt16()
        guard let mode = DHTMode(rawValue: try reader.readByte()) else {
            throw TokenProblem.badField("DHT mode")
        }
        dht = mode
        let hintCount = try reader.readByte()
        guard hintCount <= Self.hintLimit else { throw TokenProblem.badField("peer hints") }
        peerHints = []
        for _ in 0..<hintCount { peerHints.append(try reader.readShortText()) }
        issuers = []
        for _ in 0..<(try reader.readByte()) {
            let delegation = try IssuerDelegation(from: &reader)
            let key = SigningKey(seed: SecretBytes(copying: try reader.readBytes(32)))
            issuers.append(TokenIssuer(delegation: delegation, key: key))
        }
        let policyBytes = try reader.readLongBytes(limit: 512)
        if !policyBytes.isEmpty {
            policy = try BootstrapPolicy(decoding: policyBytes)
            policySignature = Signature(try reader.readBytes(64))
        }
        if version == 2 {
            let count = Int(try reader.readByte())
            guard count <= Self.voterGrantLimit else { throw TokenProblem.badField("voters") }
            for _ in 0..<count { voterGrants.append(try IssuerDelegation(from: &reader)) }
        }
        if version == 3 { invitationOwner = try reader.readNodeID() }
        if version > 1 { trailingFields = reader.readRest() }
        try reader.finish()
    }

    private func verify() throws(TokenProblem) {
        guard Self.isValidName(name) else { throw .badField("name") }
        guard Self.isValidAddressRange(ipv4Range) else { throw .badField("IPv4 range") }
        guard (1_280...9_000).contains(mtu) else { throw .badField("MTU") }
        guard !issuers.isEmpty else { throw .badField("list of issuers") }
        guard !isInvitation || issuers.map(\.delegation.roles) == [.member] else {
            throw .badField("list of issuers")
        }
        for issuer in issuers {
            guard issuer.delegation.isValid(meshID: meshID, root: invitationIssuer ?? root),
                issuer.delegation.issuer == issuer.key.publicKey
            else { throw .badSignature("issuer") }
        }
        for grant in voterGrants {
            guard grant.roles.contains(.personal), grant.isValid(meshID: meshID, root: root)
            else { throw .badSignature("voter") }
        }
        if policy?.mode == .voters, grantsVoters { throw .badField("list of issuers") }
        if let policy {
            let signed = Self.policySignedBytes(policy, meshID: meshID)
            guard let policySignature, policySignature.isValid(for: signed, by: root) else {
                throw .badSignature("bootstrap policy")
            }
        }
    }
}
