/// A problem with this node that needs an operator.
package struct NodeWarning: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        case revoked, duplicateIdentity, addressRange, duplicateAddress, duplicateHostname
        case recordLimit, differentMesh, unresolvedPeer, stateNotSaved, quarantine, notJoined
        case unreadablePolicy
    }

    package var kind: Kind
    /// The problem and, if there is one, its fix.
    package var text: String

    package init(_ kind: Kind, _ text: String) {
        self.kind = kind
        self.text = text
    }
}
