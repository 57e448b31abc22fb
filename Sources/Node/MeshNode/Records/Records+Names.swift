import ClusterPlan
import DNS
import Ledger
import Membership
import MeshBase
import NetAddress

/// What the names of the mesh are made of, and which of it the newest ``NameTable`` has.
struct ZoneContent: Sendable {
    var published = PublishedNames()
    /// An entry changed since the table was made.
    var isStale = false
    /// A machine changed, or whether it is there.
    var membersChanged = false
    /// When all members were looked at last.
    private(set) var membersReadAt = BootInstant.zero
    var membersDue: BootInstant? {
        membersChanged ? membersReadAt + Self.pause : nil
    }

    /// In a mesh of more than ``crowd``, whose news come by the hundred.
    private static let pause = Duration.milliseconds(100)
    private static let crowd = 64

    /// Whether to look at all members now: once for all that one input brought, and in a large mesh
    /// ten times a second.
    ///
    /// - Parameter count: how many members there are.
    mutating func beginReading(members count: Int, at now: BootInstant) -> Bool {
        guard let due = membersDue, due <= now || count <= Self.crowd else { return false }
        membersReadAt = now
        membersChanged = false
        return true
    }

    /// The next table is made no sooner.
    var restsUntil: BootInstant {
        tableRate.allowedFrom(interval: Self.restPerRecord, burst: Self.tableBurst)
    }
    private var tableRate = RateLimit()
    var tableDue: BootInstant? { isStale ? restsUntil : nil }

    /// So many machines and published records go into tables without a rest: one large table, or many
    /// small ones.
    static let tableBurst = 4_096
    private static let restPerRecord = Duration.microseconds(25)

    /// Past the burst, rests several times as long as the table took to make, so that those who publish
    /// cannot keep the node at it.
    mutating func tableMade(of records: Int, at now: BootInstant) {
        tableRate.charge(at: now, interval: Self.restPerRecord * records)
    }

    // The newest table
    var serial: UInt32 = 1
    var hosts: [HostNames] = []
    var zone: PublishedZone?
    /// The addresses behind ``Node/controlPlaneName``.
    var controlPlane: [IPAddress] = []
}

/// The names of the mesh: machines, the control plane, and what members publish.
extension Records {
    /// Does what follows from changes of members.
    mutating func updateMembers(
        _ mesh: MeshView, isForced: Bool = false, _ context: inout StepContext
    ) {
        if isForced { zoneContent.membersChanged = true }
        guard zoneContent.beginReading(members: mesh.members.count, at: context.now.boot) else {
            return
        }
        resolveClaims(mesh, &context)
        context.emit(.machinesChanged)
    }

    /// Every entry that arrived has had its effect, unless members or names are still to be looked at.
    func finishReading() {
        if zoneContent.membersDue == nil, !zoneContent.isStale { notesEntry?(nil) }
    }

    /// Takes an entry of the bucket `dns` into account; the table follows with ``updateNames``.
    mutating func readNames(_ entry: LedgerEntry) {
        let content =
            entry.isTombstone
            ? nil : PublishedName(key: entry.key, value: entry.value, zone: names.zone)
        if zoneContent.published.note(content, at: entry.id) { zoneContent.isStale = true }
    }

    /// Makes a new table when what it is made of changed.
    mutating func updateNames(_ mesh: MeshView, _ context: inout StepContext) {
        zoneContent.isStale = context.now.boot < zoneContent.restsUntil
        guard !zoneContent.isStale else { return }
        let hostnames = hostnames(among: mesh.members)
        let machines = hostnames.sorted { $0.key < $1.key }.map { id, name in
            let member = mesh.members[id]
            let addresses =
                id == node
                ? [certificate.ipv6, address.ipv4]
                : [member?.certificate.ipv6, member?.address?.ipv4]
            return (
                id,
                PublishedMachine(
                    name: name, addresses: addresses.compactMap { $0 },
                    isAlive: id == node || member?.isInZone == true)
            )
        }
        zoneContent.published.allot(from: ledger, zone: names.zone) { [node] in
            $0 == node || mesh.members[$0]?.isPresent == true
        }
        var publications: [Publication] = []
        for (author, (id, _)) in machines.enumerated() {
            publications += zoneContent.published[id].sorted { $0.key < $1.key }
                .map { Publication(author: author, content: $0.value) }
        }
        zoneContent.tableMade(
            of: publications.reduce(machines.count) { $0 + $1.content.records.count },
            at: context.now.boot)
        // A phone that sleeps keeps its name. They stand behind the machines, whose places name authors.
        let guests = guestNames(mesh.guests.book, besides: hostnames).sorted { $0.key < $1.key }
            .map { key, name in
                PublishedMachine(
                    name: name, addresses: mesh.guests.addresses[key] ?? [], isAlive: true)
            }
        let all = machines.map(\.1) + guests
        let published = PublishedZone(
            zone: names.zone, machines: all, publications: publications)
        var hosts = all.filter(\.isAlive)
            .map { HostNames(name: $0.name, addresses: $0.addresses) }
        zoneContent.controlPlane = controlPlane(mesh)
        if !zoneContent.controlPlane.isEmpty {
            hosts.append(
                HostNames(
                    name: Records.controlPlaneName, addresses: zoneContent.controlPlane,
                    isAlias: true))
        }
        guard hosts != zoneContent.hosts || published != zoneContent.zone else { return }
        zoneContent.hosts = hosts
        zoneContent.zone = published
        zoneContent.serial &+= 1
        names = NameTable(
            zone: names.zone, nameServer: hostnames[node] ?? hostname,
            serial: zoneContent.serial,
            prefixes: [plans.current, MeshAddressing.prefix(meshID: token.meshID)], hosts: hosts,
            records: published.records, patterns: published.patterns)
        context.act(.namesChanged)
    }

    /// Makes a new table when somebody published another name.
    mutating func updateStaleNames(_ mesh: MeshView, _ context: inout StepContext) {
        if zoneContent.isStale { updateNames(mesh, &context) }
    }

    /// Makes a new table when the servers of the datastore are others than in the present one.
    mutating func updateControlPlane(_ mesh: MeshView, _ context: inout StepContext) {
        if zoneContent.controlPlane != controlPlane(mesh) { updateNames(mesh, &context) }
    }

    /// The addresses of the datastore's servers that are there, sorted: the ready ones, or all
    /// while none says that it is.
    private func controlPlane(_ mesh: MeshView) -> [IPAddress] {
        let coordinator = mesh.cluster.coordinator
        let ready = coordinator.readyServers.compactMap { server in
            server == node ? address.ipv4 : mesh.members[server]?.address?.ipv4
        }
        if !ready.isEmpty { return ready.sorted() }
        return coordinator.view.members.compactMap { member in
            guard member.isStarted, let id = member.node,
                id == node || mesh.members[id]?.isInZone == true
            else { return nil }
            return member.ipv4
        }.sorted()
    }

    /// Every machine as the coordinator of the datastore sees it, this one included.
    func clusterPeers(among members: [NodeID: Member]) -> [ClusterPeer] {
        let names = hostnames(among: members)
        var peers = members.keys.sorted().compactMap { id in
            members[id].map { member in
                ClusterPeer(
                    id: id, staticKey: member.certificate.staticKey, ipv4: member.address?.ipv4,
                    ipv6: member.certificate.ipv6, hostname: member.record?.hostname ?? id.short,
                    dnsLabel: names[id], isAlive: member.state != .dead && member.state != .left,
                    isObserved: member.state != .unknown, mayServe: mayServe(member.certificate),
                    routesPods: member.routesPods || member.facts.podNetworks != nil)
            }
        }
        peers.append(
            ClusterPeer(
                id: node, staticKey: staticKey, ipv4: address.ipv4, ipv6: certificate.ipv6,
                hostname: hostname, dnsLabel: names[node], isAlive: true,
                mayServe: mayServe(certificate)))
        return peers
    }

    /// In mode `voters` the datastore is as guarded as the founding: a token's holder can make
    /// members, and none of them gets what servers have.
    private func mayServe(_ certificate: MembershipCertificate) -> Bool {
        token.policy?.mode != .voters || certificate.roles.contains(.voter)
    }
}
