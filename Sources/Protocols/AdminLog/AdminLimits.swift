/// The bounds of the admin log. Sizes are in bytes.
package enum AdminLimits {
    /// Holds a closing that keeps 4,096 members (128 KiB), or a transfer that lists 16,000 hashes.
    package static let entrySize = 524_288
    /// What one admin key may store, so that a stolen key cannot fill the log.
    package static let quota = 1_048_576
    /// What all keys together may store. A transfer to a new owner is exempt, and can free space.
    package static let logSize = 33_554_432
    /// What revocations may use beyond each of these two limits: 30 of them with 1,000 members.
    package static let reserve = 1_048_576
    /// The least that an entry or a use of an invitation is charged. It exceeds a `join` entry.
    package static let minimumCharge = 256
    /// Four uses for each member of the largest mesh, because stateless machines use one per boot.
    package static let uses = 16_384
    /// More sponsors than a mesh has sites.
    package static let sponsors = 64
    /// The groups of one invitation.
    package static let groups = 16
    /// The transfers that a node follows by itself. The `owner` setting works beyond it.
    package static let transfers = 64
    /// An admin command adds a checkpoint that frees this much: half a second at 256 kbit/s.
    package static let checkpointSavings = 16_384
    /// `doctor` advises a checkpoint that frees this much: about a thousand joins.
    package static let overdueSavings = 262_144
    /// More alarms than an operator reads.
    package static let alarms = 64

    /// Follows from the bounds above, and bounds the index that a peer may send.
    static let entryCount = (logSize + 2 * reserve) / minimumCharge + 2 * transfers
}
