import ClusterModel
import DNS
import Ledger
import Membership
import MeshBase
import NetAddress

/// The inputs to the mesh's DNS zone, and the contents of the latest ``NameTable``.
struct ZoneContent: Sendable {
    var published = PublishedNames()
    private var isScanPending = false
    private var scanRate = RateLimit()
    private var scanInterval = Duration.zero
    var scanDue: BootInstant? {
        isScanPending ? scanRate.allowedFrom(interval: scanInterval, burst: Self.scanBurst) : nil
    }

    /// A scan costs time in proportion to the members, and their updates come in bursts.
    private static let scanIntervalPerMember = Duration.milliseconds(30)
    private static let longestScanInterval = Duration.seconds(3)
    private static let scanBurst = 2
    private static let smallMeshSize = 12

    /// Returns whether to scan all members now: once per input, and at a limited rate in a large
    /// mesh.
    ///
    /// - Parameter grace: lowers the rate while this node is overloaded.
    mutating func requestScan(members count: Int, grace: Duration, at now: BootInstant) -> Bool {
        isScanPending = true
        guard let due = scanDue, due <= now else { return false }
        scanInterval =
            count <= Self.smallMeshSize
            ? .zero
            : min(Self.scanIntervalPerMember * count, Self.longestScanInterval) + grace / 8
        scanRate.charge(at: now, interval: scanInterval)
        isScanPending = false
        return true
    }

    /// The earliest time at which the next table may be built.
    var nextTableAt: BootInstant {
        tableRate.allowedFrom(interval: Self.delayPerRecord, burst: Self.tableBurst)
    }
    private var tableRate = RateLimit()
    /// When to build the table that the rate limit has postponed.
    var tableDue: BootInstant?

    /// The rate limit's burst, in machines and records: one large table or many small ones.
    static let tableBurst = 4_096
    private static let delayPerRecord = Duration.microseconds(25)

    /// Charges a rebuild to the rate limit. Past the burst, the pause is several times the build
    /// time, so that publishers cannot keep the node busy.
    mutating func recordRebuild(of records: Int, at now: BootInstant) {
        tableRate.charge(at: now, interval: Self.delayPerRecord * records)
    }

    // The latest table
    var serial: UInt32 = 1
    var hosts: [HostEntry] = []
    var zone: PublishedZone?
    var serviceHosts: [HostEntry] = []
    var serviceRecords: [ResourceRecord] = []
    /// The addresses that ``Node/controlPlaneName`` resolves to.
    var controlPlane: [IPAddress] = []
    /// The machines whose hostnames win over the cluster's names.
    var servers: [NodeID] = []
}

extension Member {
    /// Clients prefer IPv6, and most do not fall back to IPv4 before a long timeout.
    fileprivate var usableIPv6: IPAddress? { facts.lacksIPv6 ? nil : certificate.ipv6 }
}

/// Builds the mesh's DNS zone from machines, the control plane and published records.
extension Records {
    /// Whether no member scan or DNS rebuild is pending.
    var isSettled: Bool { zoneContent.scanDue == nil && zoneContent.tableDue == nil }

    /// Records an entry of the `dns` bucket. ``updateNames`` rebuilds the table later.
    mutating func readNames(_ entry: LedgerEntry, _ context: inout StepContext) {
        let content =
            entry.isTombstone
            ? nil : PublishedName(key: entry.key, value: entry.value, zone: names.zone)
        if zoneContent.published.note(content, at: entry.id) { context.revisions.names &+= 1 }
    }

    /// Rebuilds the table if its inputs changed.
    mutating func updateNames(_ mesh: RecordInputs, _ context: inout StepContext) {
        let allowedFrom = zoneContent.nextTableAt
        zoneContent.tableDue = context.now.boot < allowedFrom ? allowedFrom : nil
        guard zoneContent.tableDue == nil else { return }
        let hostnames = hostnames(among: mesh.members)
        let machines = hostnames.sorted { $0.key < $1.key }.map { id, name in
            let member = mesh.members[id]
            let addresses =
                id == node
                ? [lacksIPv6 ? nil : ipv6, address.ipv4]
                : [member?.usableIPv6, member?.address?.ipv4]
            return (
                id,
                PublishedMachine(
                    name: name, addresses: addresses.compactMap { $0 },
                    isAlive: id == node || member?.mayBePresent == true)
            )
        }
        zoneContent.published.allocateBudget(from: ledger, zone: names.zone) { [node] in
            $0 == node || mesh.members[$0]?.isPresent == true
        }
        // Guests keep their names while idle. They go last, because authors are machine indexes.
        let guests = guestNames(mesh.guests.book, besides: hostnames).sorted { $0.key < $1.key }
            .map { key, name in
                PublishedMachine(
                    name: name, addresses: mesh.guests.addresses[key] ?? [], isAlive: true)
            }
        let (zone, all) = (names.zone, machines.map(\.1) + guests)
        zoneContent.controlPlane = controlPlane(mesh)
        zoneContent.servers = serversWithPrecedence(mesh)
        let taken = Set(
            zoneContent.servers.compactMap { hostnames[$0]?.lowercased() }
                + [Cluster.controlPlaneName])
        let reserved = reservedNames(mesh.services, besides: taken)
        var publications: [Publication] = []
        for (author, (id, _)) in machines.enumerated() {
            publications += zoneContent.published[id].sorted { $0.key < $1.key }
                .map { Publication(author: author, content: $0.value) }
        }
        zoneContent.recordRebuild(
            of: publications.reduce(machines.count + mesh.services.published.count) {
                $0 + $1.content.records.count
            },
            at: context.now.boot)
        let published = PublishedZone(
            zone: zone, machines: all,
            publications: publications.filter {
                reserved.owner(ofPublished: $0.content.owner) == nil
            })
        var hosts = all.filter {
            DNSName($0.name)?.appending(zone).flatMap(reserved.owner(of:)) == nil
        }.map { HostEntry(name: $0.name, addresses: $0.addresses) }
        if !zoneContent.controlPlane.isEmpty {
            hosts.append(
                HostEntry(
                    name: Cluster.controlPlaneName, addresses: zoneContent.controlPlane,
                    isAlias: true))
        }
        let services = mesh.services.records(in: zone, besides: taken)
        guard
            hosts != zoneContent.hosts || published != zoneContent.zone
                || reserved != names.reserved
                || services != (zoneContent.serviceHosts, zoneContent.serviceRecords)
        else { return }
        (zoneContent.serviceHosts, zoneContent.serviceRecords) = services
        zoneContent.hosts = hosts
        zoneContent.zone = published
        zoneContent.serial &+= 1
        names = NameTable(
            zone: zone, nameServer: hostnames[node] ?? hostname, serial: zoneContent.serial,
            prefixes: [plans.current, MeshAddressing.prefix(meshID: token.meshID)],
            hosts: hosts + services.hosts, records: services.records + published.records,
            patterns: published.patterns, reserved: reserved)
        context.act(.namesChanged)
    }

    /// Rebuilds the table if the datastore's servers changed.
    mutating func updateControlPlane(_ mesh: RecordInputs, _ context: inout StepContext) {
        if zoneContent.controlPlane != controlPlane(mesh)
            || zoneContent.servers != serversWithPrecedence(mesh)
        {
            updateNames(mesh, &context)
        }
    }

    /// Returns the sorted addresses of the ready servers, or else of the present ones, or else of all.
    private func controlPlane(_ mesh: RecordInputs) -> [IPAddress] {
        let coordinator = mesh.cluster.coordinator
        let ready = coordinator.readyServers.compactMap { server in
            server == node ? address.ipv4 : mesh.members[server]?.address?.ipv4
        }
        if !ready.isEmpty { return ready.sorted() }
        let servers = coordinator.view.members.filter { $0.isStarted && $0.node != nil }
        let present = servers.filter { server in
            server.node == node || server.node.flatMap { mesh.members[$0] }?.mayBePresent == true
        }
        return (present.isEmpty ? servers : present).compactMap(\.ipv4).sorted()
    }

    /// Returns all machines, including this one, for the datastore coordinator.
    func clusterPeers(among members: [NodeID: Member], own certificate: MembershipCertificate)
        -> [ClusterPeer]
    {
        let names = hostnames(among: members)
        var peers = members.keys.sorted().compactMap { id in
            members[id].map { member in
                ClusterPeer(
                    id: id, staticKey: member.certificate.staticKey, ipv4: member.address?.ipv4,
                    ipv6: member.certificate.ipv6, hostname: member.record?.hostname ?? id.short,
                    dnsLabel: names[id], isAlive: member.mayBePresent,
                    isObserved: member.state != .unknown, mayServe: mayServe(member.certificate))
            }
        }
        peers.append(
            ClusterPeer(
                id: node, staticKey: staticKey, ipv4: addressForDatastore(among: members),
                ipv6: ipv6,
                hostname: hostname, dnsLabel: names[node], isAlive: true,
                mayServe: mayServe(certificate)))
        return peers
    }

    /// In `voters` mode only voters may become servers. A token holder can create members, and
    /// those must not get the servers' secrets.
    private func mayServe(_ certificate: MembershipCertificate) -> Bool {
        token.policy?.mode != .voters || certificate.roles.contains(.voter)
    }
}
