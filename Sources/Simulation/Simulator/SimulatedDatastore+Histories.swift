import ClusterModel
import Cryptography
import MeshBase

/// How the fake datastore's histories begin, and when its host gives up data.
extension SimulatedDatastores {
    /// A machine's part of the datastore in a disk image.
    struct Image {
        let installation: Installation
        let copy: SimulatedHistories.Copy?
        let members: [DatastoreMember]
    }

    /// Begins a history whose only server is `node`, if that has reset its data.
    mutating func commitReset(of identity: ClusterIdentity, on node: NodeID) {
        guard self[node].isReset, var cluster = clusters[identity],
            let checkpoint = self[node].checkpoint
        else { return }
        self[node].isReset = false
        restores += 1
        let mark = RestoreMark(number: checkpoint.number, restorer: node)
        let known = cluster.members + cluster.branches.values.flatMap { $0 } + removedMembers
        let members = Array(known.filter { $0.id == node.bytes.prefix64 }.prefix(1))
        if isDrill {
            cluster.branches[SimulatedHistories.History(cluster: identity, mark: mark)] = members
        } else {
            cluster.branches[cluster.wanted(identity)] = cluster.members
            (cluster.mark, cluster.branch, cluster.members) = (mark, 0, members)
        }
        clusters[identity] = cluster
        histories.restore(on: node, as: mark)
        if !checkpoint.excluded.isEmpty { hasUninformedOrder = true }
    }

    mutating func giveUpData(of node: NodeID) {
        let lost = histories.giveUp(copyOn: node)
        guard lost > 0 else { return }
        violations.append(
            "\(node.short) gives up \(lost) acknowledged writes that no command has named")
    }

    func hasWantedHistory(_ node: NodeID) -> Bool {
        histories.copies[node].map { !isSuperseded($0.history.cluster) && !isOutdated(node) }
            ?? true
    }

    /// `nil` unless a restore separates the data on `node` from the history that the operator wants.
    func membersOfOtherHistory(of node: NodeID) -> [DatastoreMember]? {
        histories.copies[node].flatMap { clusters[$0.history.cluster]?.branches[$0.history] }
    }

    func rejectsServers(_ cluster: ClusterIdentity) -> Bool {
        installations.contains { node, installation in
            installation.hasOutdatedToken
                && clusters[cluster]?.members.contains { $0.id == node.bytes.prefix64 } == true
        }
    }

    func isOutdated(_ node: NodeID) -> Bool { membersOfOtherHistory(of: node) != nil }

    func isDamaged(_ member: DatastoreMember) -> Bool {
        installations.contains { $0.bytes.prefix64 == member.id && $1.isDamaged }
    }

    /// As on a real host, only a server that descends from this one's data can show its removal.
    func isRemoved(_ node: NodeID, from data: LocalDatastore) -> Bool {
        guard case .server = data, cutOff != node else { return false }
        return descendants(of: node).contains { history in
            !members(of: history).contains { $0.id == node.bytes.prefix64 }
        }
    }

    func reportInsteadOfStart(of node: NodeID, _ data: LocalDatastore) -> HostReport? {
        switch self[node].pause {
        case .outdated: .startFailed(.removed, reason: "outdated")
        case .damaged where !descendants(of: node).isEmpty:
            .startFailed(.dataLost, reason: "damaged")
        case let kind?: .paused(kind, reason: "paused")
        case nil: isRemoved(node, from: data) ? .startFailed(.removed, reason: "removed") : nil
        }
    }

    func image(of node: NodeID) -> Image {
        let copy = histories.copies[node]
        return Image(
            installation: self[node], copy: copy,
            members: copy.map { members(of: $0.history) } ?? [])
    }

    /// Servers that are a majority in their images, or the last ones, go on from there as a branch.
    /// Any other server is only behind.
    mutating func restore(_ images: [(node: NodeID, image: Image)]) {
        for (node, image) in images {
            self[node] = image.installation
            histories.loseDisk(of: node)
        }
        var servers = images.compactMap { node, image in
            image.copy.map { (node: node, copy: $0, members: image.members) }
        }
        while let newest = servers.max(by: { $0.copy.length < $1.copy.length }) {
            var history = newest.copy.history
            let group = servers.filter { $0.copy.history == history }
            servers.removeAll { $0.copy.history == history }
            guard var cluster = clusters[history.cluster] else { continue }
            let wanted = cluster.wanted(history.cluster)
            // The servers that have nothing beyond the images catch up with them.
            let behind = histories.copies.filter {
                $1.history == history && $1.length <= newest.copy.length
            }
            let isLast = !histories.copies.contains { $1.history == wanted && behind[$0] == nil }
            if isLast || group.count * 2 > newest.members.count(where: \.isStarted) {
                history.branch = cluster.branches.count + 1
                histories.begin(history, from: newest.copy)
                cluster.branches[isLast ? wanted : history] =
                    isLast ? cluster.members : newest.members
                if isLast {
                    (cluster.mark, cluster.branch, cluster.members) = (
                        history.mark, history.branch, newest.members
                    )
                }
                for (server, copy) in behind where isLast {
                    histories.put(copy, on: server, in: history)
                }
                clusters[history.cluster] = cluster
            }
            for server in group { histories.put(server.copy, on: server.node, in: history) }
        }
        hasUninformedOrder = true
    }

    private func members(of history: SimulatedHistories.History) -> [DatastoreMember] {
        clusters[history.cluster].map { $0.branches[history] ?? $0.members } ?? []
    }

    private func descendants(of node: NodeID) -> [SimulatedHistories.History] {
        guard let own = histories.copies[node] else { return [] }
        return histories.copies.filter { other, copy in
            other != node && copy.history.cluster == own.history.cluster
                && copy.stored.descends(from: own.stored)
                && members(of: copy.history).contains { $0.id == other.bytes.prefix64 }
        }.map(\.value.history)
    }
}
