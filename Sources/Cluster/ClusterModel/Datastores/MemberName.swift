import MeshBase

/// A machine's name in the datastore, such as `host-1a2b3c`: its hostname and the start of its node ID.
package struct MemberName: CustomStringConvertible {
    private static let digitCount: Int = 6

    package var hostname: String
    private let suffix: Substring

    package init(hostname: String, node: NodeID) {
        self.hostname = hostname
        suffix = node.description.prefix(Self.digitCount)
    }

    /// Returns `nil` for a name of another form, such as that of a member from outside the mesh.
    package init?(_ text: String) {
        let start = text.dropLast(Self.digitCount)
        hostname = String(start.dropLast())
        suffix = text.suffix(Self.digitCount)
        guard start.last == "-", !hostname.isEmpty, digits != nil else { return nil }
    }

    /// Any client of the datastore can choose a name, which then appears in advice. Only the
    /// characters of a hostname are kept, so that a name cannot read as a sentence or a command.
    package static func sanitized(_ name: String, limit: Int = .max) -> String {
        let bytes = name.utf8.prefix(limit).map { byte in
            let character = Character(Unicode.Scalar(byte))
            let isKept = character.isLetter || character.isNumber || "-_.".contains(character)
            return character.isASCII && isKept ? byte : UInt8(ascii: "?")
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Equals ``NodeID/nameDigits`` of the machine's node.
    package var digits: UInt64? { UInt64(suffix, radix: 16) }

    package var description: String { "\(hostname)-\(suffix)" }
}

extension NodeID {
    /// The part of this ID that is in a datastore name.
    package var nameDigits: UInt64 { bytes.prefix64 >> 40 }

    /// Whether a datastore name ends in this node's ID digits. The hostname part may change.
    package func matchesDigits(memberName name: String) -> Bool {
        MemberName(name)?.digits == nameDigits
    }
}

extension ClusterMember {
    /// Whether the name fits the node. An adopted member's name has no digits, and fits any node.
    package func mayBelong(to node: NodeID) -> Bool {
        MemberName(name).map { $0.digits == node.nameDigits } ?? isStarted
    }
}
