import AdminLog
import ClusterPlan
import Cryptography
import DNS
import Ledger
import Membership
import MeshBase
import NetAddress

/// The API's commands, except those for the cluster.
extension Node {
    /// Writes an entry owned by this node.
    ///
    /// - Throws: if the entry exceeds a ledger limit, in which case nothing has changed.
    package mutating func put(
        bucket: String, key: String, value: [UInt8], at now: Now, into actions: inout [NodeAction]
    ) throws(LedgerWriteError) {
        try step(at: now, into: &actions) { node throws(LedgerWriteError) in
            try node.records.put(bucket: bucket, key: key, value: value, &node.context)
        }
    }

    /// Deletes an entry owned by this node.
    package mutating func delete(
        bucket: String, key: String, at now: Now, into actions: inout [NodeAction]
    ) throws(LedgerWriteError) {
        try step(at: now, into: &actions) { node throws(LedgerWriteError) in
            try node.records.delete(bucket: bucket, key: key, &node.context)
        }
    }

    /// Imports an entry signed with the admin key.
    ///
    /// - Returns: the reason for a rejection, in which case nothing has changed.
    package mutating func adopt(
        _ entry: LedgerEntry, at now: Now, into actions: inout [NodeAction]
    ) -> LedgerDropReason? {
        step(at: now, into: &actions) { $0.records.adopt(entry, &$0.context) }
    }

    /// Publishes a DNS record owned by this node.
    ///
    /// - Parameters:
    ///   - name: relative to the zone or in it, `@`, `*.NAME`, or a pattern between slashes.
    ///   - data: in presentation format.
    /// - Returns: all records that this node now publishes under the name.
    package mutating func publish(
        name: String, type: String, data: String, ttl: UInt32?, at now: Now,
        into actions: inout [NodeAction]
    ) throws(NameProblem) -> [NameRecord] {
        let key = try step(at: now, into: &actions) { node throws(NameProblem) in
            try node.records.publishName(
                name, type: type, data: data, ttl: ttl, besides: node.members, &node.context)
        }
        return nameRecords.filter { $0.author == id && $0.name == key }
    }

    /// Deletes this node's records under `name`: all of them, those of `type`, or the one with
    /// `data`.
    ///
    /// - Returns: the deleted records.
    package mutating func withdraw(
        name: String, type: String?, data: String?, at now: Now, into actions: inout [NodeAction]
    ) throws(NameProblem) -> [NameRecord] {
        try step(at: now, into: &actions) { node throws(NameProblem) in
            try node.records.deleteNameRecords(name, type: type, data: data, &node.context)
        }
    }

    /// Adds a guest. Each member accepts its handshakes as soon as the entry arrives.
    ///
    /// - Parameters:
    ///   - name: one DNS label.
    ///   - key: the guest's public key. The node never sees the private key.
    ///   - allowsExit: whether the guest may use an exit node. This member must be one.
    package mutating func addGuest(
        _ name: String, key: StaticPublicKey, allowsExit: Bool = false, at now: Now,
        into actions: inout [NodeAction]
    ) throws(GuestProblem) -> GuestStatus {
        try step(at: now, into: &actions) { node throws(GuestProblem) in
            let address = node.records.freeAddress(
                forGuest: NodeID(key.bytes), node.mesh, at: now.boot)
            try node.guests.add(
                name.lowercased(), key, address: address, allowsExit: allowsExit, node.machines,
                node.membership, &node.records, &node.context)
        }
        guard let status = guestStatus(at: now.boot).first(where: { $0.guest.key == key }) else {
            throw .full
        }
        return status
    }

    /// Removes a guest that any member added. Each member closes its sessions when the entry
    /// arrives.
    package mutating func removeGuest(
        _ name: String, at now: Now, into actions: inout [NodeAction]
    ) throws(GuestProblem) -> GuestStatus {
        guard let status = guestStatus(at: now.boot).guest(named: name) else {
            throw .missing(name)
        }
        try step(at: now, into: &actions) { node throws(GuestProblem) in
            do throws(LedgerWriteError) {
                try node.guests.recordRemoval(of: status.guest.key, &node.records, &node.context)
            } catch {
                throw .ledger(error)
            }
        }
        return status
    }

    /// Lets traffic leave directly while the exit node is unreachable, for example to sign in to a
    /// captive portal. Returns `false`, and changes nothing, unless traffic is being blocked.
    package mutating func bypassExit(
        for duration: Duration, at now: Now, into actions: inout [NodeAction]
    ) -> Bool {
        guard internetPath == .nowhere || routes.exit.bypassEnd != nil else { return false }
        step(at: now, into: &actions) { $0.routes.exit.bypass(for: duration, &$0.context) }
        return true
    }

    /// Publishes this server's Services, and returns how many do not fit.
    package mutating func publish(
        services list: [MeshService], at now: Now, into actions: inout [NodeAction]
    ) -> Int {
        step(at: now, into: &actions) {
            Services.publish(list, servers: $0.cluster.servers, $0.records, &$0.context)
        }
    }

    /// Applies all entries of a command, or changes nothing if any is rejected.
    package mutating func submit(
        _ command: AdminCommand, at now: Now, into actions: inout [NodeAction]
    ) -> AdminImport {
        step(at: now, into: &actions) { node in
            node.trust.update(&node.context) { $0.submit(command, at: $1.boot, into: &$2) }
        }
    }

    /// Applies the valid ones of `entries`, such as another node's exported log.
    package mutating func importEntries(
        _ entries: [AdminEntry], at now: Now, into actions: inout [NodeAction]
    ) -> AdminImport {
        step(at: now, into: &actions) { node in
            node.trust.update(&node.context) { $0.merge(entries, at: $1.boot, into: &$2) }
        }
    }
}
