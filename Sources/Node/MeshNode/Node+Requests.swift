import ClusterPlan
import DNS
import Ledger
import Membership
import MeshBase
import NetAddress

/// What people and their programs ask of the ledger, the addresses and the names.
extension Node {
    /// Writes an own entry.
    ///
    /// - Throws: when the entry breaks a bound of the ledger; nothing changed then.
    package mutating func put(
        bucket: String, key: String, value: [UInt8], at now: Now, into actions: inout [NodeAction]
    ) throws(LedgerProblem) {
        try step(at: now, into: &actions) { node throws(LedgerProblem) in
            try node.records.put(bucket: bucket, key: key, value: value, &node.context)
        }
    }

    /// Deletes an own entry.
    package mutating func delete(
        bucket: String, key: String, at now: Now, into actions: inout [NodeAction]
    ) throws(LedgerProblem) {
        try step(at: now, into: &actions) { node throws(LedgerProblem) in
            try node.records.delete(bucket: bucket, key: key, &node.context)
        }
    }

    /// Takes in an entry that an operator signed with the root key.
    ///
    /// - Returns: why it was refused; nothing changed then.
    package mutating func adopt(
        _ entry: LedgerEntry, at now: Now, into actions: inout [NodeAction]
    ) -> LedgerDropReason? {
        step(at: now, into: &actions) { $0.records.adopt(entry, &$0.context) }
    }

    // MARK: - Names

    /// Publishes a record as this node's own.
    ///
    /// - Parameters:
    ///   - name: relative to the zone or in it, `@`, `*.NAME`, or a pattern between slashes.
    ///   - data: in presentation format.
    /// - Returns: everything that this node publishes under the name now.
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

    /// Withdraws this node's own records under `name`: all of them, those of `type`, or the one
    /// with `data`.
    ///
    /// - Returns: the records that are no more.
    package mutating func withdraw(
        name: String, type: String?, data: String?, at now: Now, into actions: inout [NodeAction]
    ) throws(NameProblem) -> [NameRecord] {
        try step(at: now, into: &actions) { node throws(NameProblem) in
            try node.records.withdrawName(name, type: type, data: data, &node.context)
        }
    }

    /// What all members publish, by name, then by author.
    package var nameRecords: [NameRecord] { records.nameRecords }

    /// Who resolves names on the networks that this machine reaches through members.
    package var nameRoutes: [ResolverRoute] { routes.resolvers }

    /// The newest snapshot of names for the resolver.
    package var names: NameTable { records.names }

    /// Which machine has which name in the zone.
    package var hostnames: [NodeID: String] { records.hostnames(among: members) }

    /// The name of the control plane's servers in the zone; no machine is called so.
    package static let controlPlaneName = Records.controlPlaneName

    // MARK: - Addresses

    package var ipv4: IPAddress? { records.address.ipv4 }
    package var ipv6: IPAddress { configuration.certificate.ipv6 }
    /// Which IPv4 plan the mesh uses, and what is in the way here.
    package var plans: AddressPlans { records.plans }
    package var ipv4Plan: IPPrefix { records.plans.current }

    // MARK: - Machines

    /// Every node with a verified certificate, this one excluded.
    package var members: [NodeID: Member] { membership.known }

    /// All with whom this node keeps a session without being asked.
    package var wantedSessions: Set<NodeID> { membership.wantedSessions }

    /// What was dropped and why, for `status` and for tests.
    package var drops: [String: UInt64] { context.drops }

    /// What a member says about itself; empty before it says anything, and for earlier releases.
    package func facts(of node: NodeID) -> MachineFacts {
        node == id ? records.facts : members[node]?.facts ?? MachineFacts()
    }

    /// Whether everybody who may read what this node writes understands `release`.
    ///
    /// Members that are not there do not count, so the answer can become `false` again when one
    /// returns: ask each time, and write the earlier form then.
    package func everyMemberSpeaks(_ release: ProtocolRelease, at now: Now) -> Bool {
        members.allUnderstand(release, at: now.boot)
    }
}
