import Cryptography
import Ledger
import MeshBase
import NetAddress

/// The reason why adding or removing a guest failed.
package enum GuestProblem: Error, Hashable, Sendable {
    /// The name is not a single DNS label.
    case name(String)
    /// A machine or another guest has this name.
    case taken(String)
    /// The public key is already in use or invalid.
    case key
    /// The mesh has reached its guest limit.
    case full
    /// This member has added the maximum number of guests.
    case hostFull
    /// Exit access was requested, but this member is not an exit node.
    case noExit
    /// No guest has this name.
    case missing(String)
    case ledger(LedgerWriteError)
}

/// A guest as this member sees it.
package struct GuestStatus: Hashable, Sendable {
    package var guest: Guest
    /// The guest's DNS name, which differs from its given name after a conflict.
    package var name: String
    /// The guest's mesh addresses. Omits the IPv4 address if a machine has it.
    package var addresses: [IPAddress]
    /// The member with the guest's latest handshake; `nil` if the guest never connected.
    package var server: NodeID?
    /// This and the following fields are set only on the serving member.
    package var sinceHandshake: Duration?
    package var endpoint: SocketAddress?
    package var receivedBytes: UInt64?
    package var sentBytes: UInt64?
}

/// The settings that a guest's WireGuard app needs to connect through a member.
package struct GuestAccess: Hashable, Sendable {
    package var member: NodeID
    package var publicKey: StaticPublicKey
    /// The member's endpoints, most widely reachable first.
    package var endpoints: [SocketAddress]
    /// The networks that the guest can reach through the member.
    package var networks: [IPPrefix]
    /// The members that serve DNS to guests, this member first.
    package var nameServers: [IPAddress]
    /// Whether the member is an exit node.
    package var offersExit: Bool
}

/// Guest requests from the API.
extension Guests {
    /// Checks that this member may add the guest.
    func validate(
        _ name: String, _ key: StaticPublicKey, allowsExit: Bool, _ machines: MachineDirectory,
        _ peering: Peering
    ) throws(GuestProblem) {
        guard MachineRecord.isValidHostname(name) else { throw .name(name) }
        let names = Set(
            machines.hostnames.values.map { $0.lowercased() } + [Cluster.controlPlaneName])
        guard !names.contains(name), !book.guests.values.contains(where: { $0.name == name })
        else { throw .taken(name) }
        guard !peering.isMemberKey(key),
            book.guests[key] == nil, !book.isRemoved(key)
        else { throw .key }
        guard !allowsExit || machines.ownFacts.offeredExit != nil else { throw .noExit }
        guard book.guests.count < GuestTable.limit else { throw .full }
        let own = book.guests.values.count { $0.host == node }
        guard own < GuestTable.hostLimit else { throw .hostFull }
    }

    /// Returns all guests, sorted by name.
    func status(at now: BootInstant, _ peering: Peering, _ records: Records) -> [GuestStatus] {
        let names = records.guestNames(
            book, besides: records.hostnames(among: peering.known.all))
        return book.guests.values.map { guest in
            var status = GuestStatus(
                guest: guest, name: names[guest.key] ?? guest.name,
                addresses: addresses[guest.key] ?? [], server: server(of: guest.key))
            if status.server == node, let tunnel = tunnels[guest.key] {
                let handshake = peering.tunnels.status(of: guest.key)?.lastHandshake
                let traffic = tunnel.traffic
                status.sinceHandshake = handshake.map { now - $0 }
                status.endpoint = tunnel.endpoint
                (status.receivedBytes, status.sentBytes) = (traffic.received, traffic.sent)
            }
            return status
        }.sorted { ($0.name, $0.guest.key) < ($1.name, $1.guest.key) }
    }

    /// Returns the settings to connect via `other` (default: this node), or `nil` if it is unknown.
    func access(via other: NodeID?, _ machines: MachineDirectory, _ records: Records)
        -> GuestAccess?
    {
        let member = other ?? node
        let record = member == node ? records.storedRecord : machines.members[member]?.record
        let key =
            member == node ? records.staticKey : machines.members[member]?.certificate.staticKey
        guard let key else { return nil }
        let endpoints = record?.endpoints ?? []
        return GuestAccess(
            member: member, publicKey: key,
            endpoints: endpoints.enumerated().sorted {
                ($0.element.ip.distance, $0.offset) < ($1.element.ip.distance, $1.offset)
            }.map(\.element),
            networks: networks(via: member, machines),
            nameServers: nameServers(via: member, machines),
            offersExit: machines.facts(of: member).offeredExit != nil)
    }

    /// Returns a guest's allowed destinations via `member`: the mesh, and the subnets that the
    /// member advertises or accepts.
    private func networks(via member: NodeID, _ machines: MachineDirectory) -> [IPPrefix] {
        let accepted = machines.facts(of: member).acceptedNetworks
        let others = machines.presentMembers.filter { $0 != member } + [node]
        let carried = others.flatMap { machines.facts(of: $0).offeredNetworks }.filter(
            accepted.cover)
        return machines.meshPrefixes
            + Set(machines.facts(of: member).offeredNetworks + carried).sorted()
    }

    /// A guest tries these in order, so DNS keeps working if the first one is down.
    private func nameServers(via member: NodeID, _ machines: MachineDirectory) -> [IPAddress] {
        let others = machines.presentMembers.filter { machines.facts(of: $0).areKnown }
        let all = [member] + (others + [node]).filter { $0 != member }
        return all.prefix(Self.guestNameServerLimit).compactMap { server in
            server == node
                ? machines.ipv4 ?? machines.ipv6
                : machines.members[server].map { $0.ipv4 ?? $0.certificate.ipv6 }
        }
    }

    /// The maximum that resolvers use (resolv.conf(5)).
    private static let guestNameServerLimit = 3
}

extension IPAddress {
    /// Ranks an address by reachability; 0 is the most widely reachable.
    fileprivate var distance: Int {
        (isInternal ? 2 : 0) + (isIPv4 ? 0 : 1)
    }
}

extension [GuestStatus] {
    /// Finds a guest by DNS name, given name or public key.
    func guest(named text: String) -> GuestStatus? {
        let name = text.lowercased()
        if let found = first(where: { $0.name == name || "\($0.guest.key)" == text }) {
            return found
        }
        let matches = filter { $0.guest.name == name }
        return matches.count == 1 ? matches.first : nil
    }
}
