import AdminLog
import ClusterPlan
import Consensus
import DNS
import Ledger
import Membership
import MeshBase
import NetAddress

/// What the interpreter and the API read from the components.
extension Node {
    // MARK: - Ledger

    package func ledgerEntries(bucket: String?) -> [LedgerEntry] { records.entries(bucket: bucket) }

    /// Whether an entry is still valid, given its bucket's lifetime and its owner's liveness.
    package func counts(_ entry: LedgerEntry, at now: BootInstant) -> Bool {
        guard let lifetime = BucketPolicy.of(entry.bucket).lifetime,
            let member = members[entry.owner], !member.isPresent
        else { return true }
        return now - member.lastPresent <= lifetime
    }

    /// All entries to persist, including tombstones.
    package var durableLedgerEntries: some Sequence<[UInt8]> { records.ledger.encodedEntries }

    /// Equal on two nodes whose ledgers are equal.
    package var ledgerDigest: Bytes32 { records.ledger.digest }

    /// The highest version among a machine's ledger entries, which a `forget` entry specifies.
    package func ledgerVersion(of machine: NodeID) -> UInt64 {
        records.ledger.version(of: machine)
    }

    // MARK: - Trust

    package var adminLog: AdminLogInstance { trust.log }

    /// This node's status according to its own log, which may lack the entries that exclude it.
    package var ownStatus: MembershipStatus { trust.rules.ownStatus }

    /// Examines every member, so do not call it for every input.
    package var trustReport: TrustReport {
        trust.report(at: context.now.wall, machines, records, cluster)
    }

    // MARK: - Cluster

    /// The bootstrap status.
    package var foundingView: FoundingView { cluster.founding.view }

    package var readyServers: [NodeID] { cluster.coordinator.readyServers }

    package var datastoreName: String? { cluster.datastoreName(records) }

    package var grantedRoles: [NodeID: DatastoreRole] { cluster.grantedRoles(records) }

    /// `nil` if this run of the node has started none.
    package var restoreProgress: MaintenanceProgress? { cluster.maintenance.restore?.progress }

    package var upgradeProgress: MaintenanceProgress? { cluster.maintenance.upgrade?.progress }

    package func serverMove(at now: BootInstant) -> ServerMoveRun? { cluster.serverMove(at: now) }

    /// Returns the cluster problems that this machine sees, most severe first.
    package func clusterFindings(at now: BootInstant) -> [ClusterFinding] {
        clusterHealth(at: now).findings
    }

    package func clusterHealth(at now: BootInstant) -> ClusterHealthState {
        cluster.health(at: now, machines, reachability.paths)
    }

    package func closesClusterPorts(_ mode: ClusterPortMode, servesLAN: Bool) -> Bool {
        cluster.closesPorts(mode, servesLAN: servesLAN, log: trust.rules.state)
    }

    package var serviceEnvironment: ServicePlan.Environment? {
        cluster.serviceEnvironment(zone: configuration.zone, guests: guests.book, machines)
    }

    // MARK: - Routes and guests

    package var routedSubnets: [IPPrefix] { routes.routedSubnets }

    package var internetPath: InternetPath { routes.internetPath(machines) }

    package func warning(about address: IPAddress) -> AddressWarning? {
        routes.warning(about: address, machines)
    }

    package func guestStatus(at now: BootInstant) -> [GuestStatus] {
        guests.status(at: now, membership, records)
    }

    package func guestAccess(via member: NodeID?) -> GuestAccess? {
        guests.access(via: member, machines, records)
    }

    // MARK: - DNS

    /// The DNS records of all members, sorted by name and then by author.
    package var nameRecords: [NameRecord] { records.nameRecords }

    /// The DNS servers for the subnets that this machine reaches through members.
    package var nameRoutes: [ResolverRoute] { routes.resolvers }

    /// The latest DNS snapshot for the resolver.
    package var names: NameTable { records.names }

    /// Each machine's hostname in the zone.
    package var hostnames: [NodeID: String] { records.hostnames(among: members) }

    /// The DNS name of the control plane. No machine can have it.
    package static let controlPlaneName = "api"

    // MARK: - Addresses

    package var ipv4: IPAddress? { records.address.ipv4 }
    package var ipv6: IPAddress { configuration.certificate.ipv6 }
    /// The mesh's IPv4 address range and the local networks that conflict with it.
    package var plans: MeshAddressRanges { records.plans }
    package var ipv4Range: IPPrefix { records.plans.current }

    // MARK: - Machines

    /// All other nodes with a verified certificate.
    package var members: [NodeID: Member] { membership.known.all }

    /// The members with which this node keeps permanent sessions.
    package var wantedSessions: Set<NodeID> { membership.wantedSessions }

    /// Drop counters by reason, for `status` and for tests.
    package var drops: [String: UInt64] { context.drops }

    /// Whether every member that may read this node's entries supports `release`.
    ///
    /// Absent members do not count, so the result can revert to `false` when one returns. Check
    /// before each write, and use the older format if it is `false`.
    package func everyMemberSupports(_ release: ProtocolRelease, at now: Now) -> Bool {
        members.allSupport(release, at: now.boot)
    }

    /// Whether a holder of the token can find this node's addresses in the DHT or on the LAN.
    package var publishesUnderToken: Bool { reachability.secrets.publishesUnderToken }
}
