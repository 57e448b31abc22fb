import AccessPolicy
import AdminLog
import DNS
import Ledger
import MeshBase
import NetAddress

/// What the interpreter and the API read, besides the components' own properties.
extension Node {
    /// All other nodes with a verified certificate.
    package var members: [NodeID: Member] { peering.known.all }
    /// The members with which this node keeps permanent sessions.
    package var wantedSessions: Set<NodeID> {
        peering.neighborhood.wantedSessions(in: peering.known)
    }
    package var ipv4: IPAddress? { records.address.ipv4 }
    package var ipv6: IPAddress { configuration.certificate.ipv6 }
    package var ipv4Range: IPPrefix { records.plans.current }
    /// Drop counters by reason.
    package var drops: [String: UInt64] { context.drops }
    /// Whether a holder of the token can find this node's addresses in the DHT or on the LAN.
    package var publishesUnderToken: Bool { reachability.secrets.publishesUnderToken }
    /// Whether the node uses the DHT, and no DHT node responds.
    package var isSearchingForDHT: Bool {
        guard let dht = reachability.dht, !dht.work.isPaused else { return false }
        return dht.agent.node.nodeCount == 0 || !dht.agent.node.isOnline
    }

    package var adminLog: AdminLogInstance { trust.log }
    /// Whether the node is waiting for ``NodeInput/adminLogSaved``.
    package var hasUnsavedAdminLog: Bool { !trust.isLogSaved }
    /// This node's status according to its own log, which may lack the entries that exclude it.
    package var ownStatus: MembershipStatus { trust.rules.ownStatus }
    package func isRevoked(_ node: NodeID) -> Bool {
        members[node] == nil && trust.rules.revokedNodes.contains(node)
    }

    /// Examines every member, so do not call it for every input.
    package var trustReport: TrustReport {
        trust.report(at: context.now.wall, machines, records, cluster)
    }

    /// `nil` without a policy.
    package var accessEvaluator: AccessEvaluator? { access.evaluator }
    /// The flows that the current policy denied, newest first.
    package var recentDenials: [RecentDenial] { access.denials.recent.reversed() }
    package var accessRoster: AccessRoster {
        let directory = AccessDirectory(machines, routes, services, guests, cluster)
        return AccessRoster(directory, machines, guests.book, records, services)
    }

    package var routedSubnets: [IPPrefix] { routes.routedSubnets }
    package var internetPath: InternetPath { routes.internetPath(machines) }
    /// The DNS servers for the subnets that this machine reaches through members.
    package var nameRoutes: [ResolverRoute] { routes.resolvers }
    /// The latest DNS snapshot for the resolver.
    package var names: NameTable { records.names }
    /// Each machine's hostname in the zone.
    package var hostnames: [NodeID: String] { records.hostnames(among: members) }

    /// Accesses the node in place. A read through a class property would copy hundreds of references.
    @inlinable @inline(never)
    package mutating func peek<Value>(_ body: (inout Node) throws -> Value) rethrows -> Value {
        try body(&self)
    }

    package func ledgerEntries(bucket: String?) -> [LedgerEntry] { records.entries(bucket: bucket) }

    package func warning(about address: IPAddress) -> AddressWarning? {
        routes.warning(about: address, machines)
    }

    package func guestStatus(at now: BootInstant) -> [GuestStatus] {
        guests.status(at: now, peering, records)
    }

    package func guestAccess(via member: NodeID?) -> GuestAccess? {
        guests.access(via: member, machines, records)
    }

    package var findings: NodeFindings { NodeFindings(self) }
    package var backups: BackupSource { BackupSource(self) }

    package func appointmentReport(at now: BootInstant) -> AppointmentReport {
        AppointmentSurvey(self).report(at: now)
    }

    package func uptime(at now: BootInstant) -> Duration { now - restricted.startedAt }

    /// Whether more than one machine requests this hostname.
    package func isHostnameShared(_ name: String) -> Bool {
        let requested = members.values.compactMap(\.record?.hostname) + [settings.hostname]
        return requested.count { $0.lowercased() == name.lowercased() } > 1
    }

    package var trustAlarms: [Diagnostic] { trust.alarms.map(\.diagnostic) }
}
