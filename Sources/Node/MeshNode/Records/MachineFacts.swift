import Ledger
import MeshBase

/// What a machine says about itself beside its ``MachineRecord``: ledger bucket `machines`, key
/// `facts`. Releases that do not know the key pass the entry on and read nothing in it.
///
///     each    tag (1), length (2), value; each tag once, ascending
///
/// A new fact needs a ``Tag``, and whoever reads it says what its absence means. The rules are in
/// docs/development/protocols/evolution.md.
package struct MachineFacts: Hashable, Sendable {
    package enum Tag: UInt8, Sendable, CaseIterable {
        /// A ``ProtocolRelease``, in two bytes.
        case release = 1
        /// IPv4 plans that the machine cannot use; see ``AddressPlans``. Without it: none.
        case unusablePlans = 2
        /// An ``AddressPlanChoice``. Without it the plan stays as it is.
        case addressPlan = 3
        /// Networks behind the machine, for the others. Without it: none.
        case offeredNetworks = 4
        /// Blocks in which the machine takes the networks of others. Without it: none.
        case acceptedNetworks = 5
        /// In which families the machine is an exit node. Without it: it is none.
        case offeredExit = 6
        /// Networks of the machine's pods. Without it the machine drops packets of pods that come
        /// as they are.
        case podNetworks = 7
        /// Name servers on the networks behind the machine. Without it: none.
        case networkResolvers = 8
    }

    private var values: [UInt8: [UInt8]] = [:]
    /// Facts of later releases, as they came: one by one they would take twenty times their bytes.
    private var unknown: [UInt8] = []

    package static let bucket = "machines"
    package static let key = "facts"
    /// Bytes of the encoding: what the bucket allows.
    package static let encodedLimit = 1_024

    package init() {}

    package subscript(tag: Tag) -> [UInt8]? {
        get { values[tag.rawValue] }
        set { values[tag.rawValue] = newValue }
    }

    /// What the machine understands; ``ProtocolRelease/unnumbered`` when it does not say.
    package var release: ProtocolRelease {
        get {
            var reader = ByteReader(self[.release] ?? [])
            return (try? reader.readUInt16()).map(ProtocolRelease.init(rawValue:)) ?? .unnumbered
        }
        set {
            var writer = ByteWriter(capacity: 2)
            writer.write(newValue.rawValue)
            self[.release] = writer.bytes
        }
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 64)
        for (tag, value) in values.sorted(by: { $0.key < $1.key }) {
            writer.write(tag)
            writer.write(long: value)
        }
        return writer.bytes + unknown
    }

    /// Reads every whole fact; a torn one at the end is left out.
    package init(decoding bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        var later = ByteWriter(capacity: 0)
        while let tag = try? reader.readByte(), let value = try? reader.readLongBytes() {
            if Tag(rawValue: tag) != nil {
                values[tag] = value
            } else {
                later.write(tag)
                later.write(long: value)
            }
        }
        unknown = later.bytes
    }
}

/// What a machine understands of the protocols, as a number that only grows.
///
/// It rises when others must know of a change before they use it; a fact that its readers can do
/// without needs no new number.
package struct ProtocolRelease: RawRepresentable, Hashable, Comparable, Sendable {
    package let rawValue: UInt16

    package init(rawValue: UInt16) {
        self.rawValue = rawValue
    }

    /// Refuses records with fields that it does not know.
    package static let unnumbered = ProtocolRelease(rawValue: 0)
    /// Skips what it does not know and passes it on.
    package static let skipsUnknown = ProtocolRelease(rawValue: 1)
    /// Follows the founder of the cluster to another IPv4 plan.
    package static let movesAddresses = ProtocolRelease(rawValue: 2)
    /// Sends to guests through the member that serves them.
    package static let knowsGuests = ProtocolRelease(rawValue: 3)
    /// Restricts where guests may send, and reads lists of removed guests.
    package static let confinesGuests = ProtocolRelease(rawValue: 4)
    /// What this program speaks.
    package static let current = confinesGuests

    package static func < (first: ProtocolRelease, second: ProtocolRelease) -> Bool {
        first.rawValue < second.rawValue
    }
}
