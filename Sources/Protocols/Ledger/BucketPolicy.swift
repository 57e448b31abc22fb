import MeshBase

/// A bucket's rules: its writer, its size limit and the lifetime of its entries.
///
/// Every receiver enforces the writer and the size, because both depend only on the entry. The
/// lifetime depends on the reader's view of the owner's liveness, so it only affects which entries
/// are shown.
package struct BucketPolicy: Hashable, Sendable {
    package enum Writer: Hashable, Sendable {
        /// Only the node itself. The API rejects user writes.
        case node
        /// Any user who controls the node.
        case user
        /// The admin key, through any node.
        case root
    }

    package let writer: Writer
    /// The maximum value size in bytes.
    package let valueLimit: Int
    /// How long entries stay visible after their owner was last alive, or `nil` until they are
    /// deleted. Owners do not renew entries.
    package let lifetime: Duration?

    private init(_ writer: Writer, valueLimit: Int, lifetime: Duration? = nil) {
        self.writer = writer
        self.valueLimit = valueLimit
        self.lifetime = lifetime
    }

    /// The built-in buckets by name. All other buckets are user buckets.
    package static let known: [String: BucketPolicy] = [
        // Certificates, 259 bytes in this version. Other keys are reserved for later releases.
        "members": BucketPolicy(.node, valueLimit: 1_024),
        // A name, an address and eight endpoints.
        "machines": BucketPolicy(.node, valueLimit: 1_024),
        // Datastore state.
        "cluster": BucketPolicy(.node, valueLimit: LedgerEntry.valueLimit),
        // Guests and the members that serve them, 17 bytes each.
        "guest": BucketPolicy(.node, valueLimit: LedgerEntry.valueLimit),
        // Revocations.
        "policy": BucketPolicy(.root, valueLimit: LedgerEntry.valueLimit),
        "dns": BucketPolicy(.user, valueLimit: LedgerEntry.valueLimit),
        "routes": BucketPolicy(.user, valueLimit: 1_024),
        "users": BucketPolicy(.user, valueLimit: 1_024),
        // These entries are useless without a live owner, so they expire after it goes offline.
        "services": BucketPolicy(.user, valueLimit: 1_024, lifetime: .seconds(900)),
        "files": BucketPolicy(.user, valueLimit: 1_024, lifetime: .seconds(900)),
        "egress": BucketPolicy(.user, valueLimit: 256, lifetime: .seconds(300)),
        "healthcheck": BucketPolicy(.user, valueLimit: 256, lifetime: .seconds(120)),
    ]

    package static func of(_ bucket: String) -> BucketPolicy {
        known[bucket] ?? BucketPolicy(.user, valueLimit: LedgerEntry.valueLimit)
    }
}

extension LedgerKey {
    /// Whether the bucket's policy allows an entry with this key and size.
    func isAllowed(valueCount: Int, root: NodeID?) -> Bool {
        let policy = BucketPolicy.of(bucket)
        // Only the admin key writes policy, and it writes nothing else.
        return valueCount <= policy.valueLimit && (policy.writer == .root) == (owner == root)
    }
}
