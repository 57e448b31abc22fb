import MeshBase

/// How a peer's owner differs from this node's.
package enum OwnerConflict: Hashable, Sendable {
    /// The peer follows this key, and this node has rejected the transfer to it.
    case follows(NodeID)
    /// The peer has not followed a transfer that needs the `owner` setting.
    case ignoresOwner
}

/// Detects peers that follow another owner. It needs no message of its own.
///
/// A node never adopts a peer's owner by itself: any holder of the token can sign a transfer
/// without the previous owner's consent, and could then capture every new machine.
extension AdminLogInstance {
    /// Longer than the pause between two requests of a pull.
    private static let settlingTime: Duration = .seconds(20)

    /// Whether a node that starts from the token needs the `owner` setting to reach this owner.
    package var needsOwnerSetting: Bool {
        replica.stored.values.contains { $0.transfer.map { $0.consent == nil } == true }
    }

    /// Empty while this node waits for its configured owner.
    package func ownerConflicts(at now: BootInstant) -> [NodeID: OwnerConflict] {
        guard awaitedOwner == nil else { return [:] }
        let needsSetting = pinnedOwners.count > 1 && needsOwnerSetting
        return peers.compactMapValues { peer in
            // A pull may still bring the transfers that lead to the peer's owner.
            guard peer.pull == nil, let digest = peer.summary?.digest, digest != state.digest
            else { return nil }
            if let owner = peer.rejectedOwner, !pinnedOwners.contains(owner) {
                return .follows(owner)
            }
            let isStuck = now - peer.activeAt >= Self.settlingTime
            return needsSetting && isStuck ? .ignoresOwner : nil
        }
    }

    /// The last owner that the transfers in `entries` lead to, unless this node has pinned it.
    func unpinnedOwner(in entries: [AdminEntry]) -> NodeID? {
        let replaced = Set(entries.compactMap(\.transfer?.previous) + pinnedOwners)
        return entries.first { $0.transfer != nil && !replaced.contains($0.signer) }?.signer
    }
}

extension AdminState {
    /// Whether a new node with `credential` reaches this owner only with the `owner` setting.
    ///
    /// That is so after a transfer without the previous owner's consent, unless the node has an
    /// invitation from after the transfer, which specifies the owner.
    package func needsOwnerSetting(with credential: Credential?) -> Bool {
        let transfers = entries.values.compactMap(\.transfer)
        guard let transfer = transfers.first(where: { $0.consent == nil }) else { return false }
        guard case .invitation(let issuer)? = credential, let hashes = invitationsByIssuer[issuer]
        else { return true }
        return !transfer.entries.isDisjoint(with: hashes)
    }
}
