import AdminLog
import Membership
import MeshBase
import PathDiscovery

/// Lets a machine that was admitted where no member could see it convince the members itself: its
/// hellos and welcomes carry the `admit` entry.
extension Node {
    /// Stores the entries that are valid here, and presents all of them until the node restarts.
    /// The members may follow an owner that this node does not know yet.
    package mutating func present(admissions: [AdminEntry]) {
        trust.offeredAdmissions = admissions.filter { $0.admits(id) }
        _ = trust.merge(trust.offeredAdmissions, &context)
        updateAdmissions()
        for (member, found) in members.sorted(by: { $0.key < $1.key }) where !found.isConnected {
            context.emit(.memberMissing(member, isForced: true))
        }
    }

    mutating func updateAdmissions() {
        var entries = trust.offeredAdmissions
        let log = trust.log.state
        if entries.isEmpty, log.admitted.contains(id) {
            entries = log.entries.values.filter { $0.admits(id) }
                .sorted { ($0.bytes.count, $0.hash) < ($1.bytes.count, $1.hash) }
        }
        reachability.paths.setAdmissions(entries.prefix(2).map(\.bytes), at: context.now.boot)
    }

    /// Stores the entry with which a rejected node proves that an admin has admitted it.
    mutating func acceptAdmission(in contact: RejectedContact) {
        let (peer, log) = (contact.peer.node, trust.log.state)
        guard !log.admitted.contains(peer), !log.revoked.contains(peer) else { return }
        let entries = contact.admissions.compactMap { try? AdminEntry(decoding: $0) }
            .filter { $0.admits(peer) && log.isAdmin($0.signer) }
        if !entries.isEmpty { _ = trust.merge(entries, &context) }
    }
}

extension AdminEntry {
    fileprivate func admits(_ node: NodeID) -> Bool {
        if case .admit(let nodes) = body { nodes.contains(node) } else { false }
    }
}
