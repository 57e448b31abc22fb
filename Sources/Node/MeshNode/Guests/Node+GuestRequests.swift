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
    /// Present members that run an earlier release and drop packets from guests.
    package var unreached: [NodeID]
    /// Whether the member is an exit node.
    package var offersExit: Bool
    /// Exit nodes of earlier releases, which forward to the Internet for all their guests.
    package var openExits: [NodeID]
}

/// Guest requests from the API.
extension Node {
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
            try node.addGuest(name.lowercased(), key, allowsExit: allowsExit)
        }
        guard let status = guestStatus(at: now.boot).first(where: { $0.guest.key == key }) else {
            throw .full
        }
        return status
    }

    private mutating func addGuest(
        _ name: String, _ key: StaticPublicKey, allowsExit: Bool
    ) throws(GuestProblem) {
        guard MachineRecord.isValidHostname(name) else { throw .name(name) }
        let names = Set(hostnames.values.map { $0.lowercased() } + [Node.controlPlaneName])
        guard !names.contains(name), !guests.book.guests.values.contains(where: { $0.name == name })
        else { throw .taken(name) }
        guard !isMemberKey(key),
            guests.book.guests[key] == nil, !guests.book.isRemoved(key)
        else { throw .key }
        guard !allowsExit || records.facts.offeredExit != nil else { throw .noExit }
        guard guests.book.guests.count < GuestTable.limit else { throw .full }
        let own = guests.book.guests.values.count { $0.host == id }
        guard own < GuestTable.hostLimit else { throw .hostFull }
        let ipv4 = records.freeAddress(forGuest: NodeID(key.bytes), mesh, at: context.now.boot)
        do throws(LedgerWriteError) {
            try records.put(
                bucket: GuestEntry.bucket, key: GuestEntry.key(of: key),
                value: GuestEntry.added(name: name, ipv4: ipv4, allowsExit: allowsExit).encoded,
                &context)
        } catch {
            throw .ledger(error)
        }
    }

    /// Removes a guest that any member added. Each member closes its sessions when the entry
    /// arrives.
    package mutating func removeGuest(
        _ name: String, at now: Now, into actions: inout [NodeAction]
    ) throws(GuestProblem) -> GuestStatus {
        guard let status = guest(named: name, at: now.boot) else { throw .missing(name) }
        try step(at: now, into: &actions) { node throws(GuestProblem) in
            do throws(LedgerWriteError) {
                try node.recordRemoval(of: status.guest.key)
            } catch {
                throw .ledger(error)
            }
        }
        return status
    }

    /// Finds a guest by DNS name, given name or public key.
    private func guest(named text: String, at now: BootInstant) -> GuestStatus? {
        let all = guestStatus(at: now)
        let name = text.lowercased()
        if let found = all.first(where: { $0.name == name || "\($0.guest.key)" == text }) {
            return found
        }
        let matches = all.filter { $0.guest.name == name }
        return matches.count == 1 ? matches.first : nil
    }

    /// Returns all guests, sorted by name.
    package func guestStatus(at now: BootInstant) -> [GuestStatus] {
        let names = records.guestNames(guests.book, besides: hostnames)
        return guests.book.guests.values.map { guest in
            var status = GuestStatus(
                guest: guest, name: names[guest.key] ?? guest.name,
                addresses: guests.addresses[guest.key] ?? [], server: guests.server(of: guest.key))
            if status.server == id, let tunnel = guests.tunnels[guest.key] {
                let handshake = membership.tunnels.status(of: guest.key)?.lastHandshake
                let traffic = tunnel.traffic
                status.sinceHandshake = handshake.map { now - $0 }
                status.endpoint = tunnel.endpoint
                (status.receivedBytes, status.sentBytes) = (traffic.received, traffic.sent)
            }
            return status
        }.sorted { ($0.name, $0.guest.key) < ($1.name, $1.guest.key) }
    }

    /// Returns the settings to connect via `other` (default: this node), or `nil` if it is unknown.
    package func guestAccess(via other: NodeID?) -> GuestAccess? {
        let member = other ?? id
        let record = member == id ? records.storedRecord : members[member]?.record
        let key = member == id ? records.staticKey : members[member]?.certificate.staticKey
        guard let key else { return nil }
        let endpoints = record?.endpoints ?? []
        return GuestAccess(
            member: member, publicKey: key,
            endpoints: endpoints.enumerated().sorted {
                ($0.element.ip.distance, $0.offset) < ($1.element.ip.distance, $1.offset)
            }.map(\.element),
            networks: guestNetworks(via: member), nameServers: guestNameServers(via: member),
            unreached: members.keys.sorted().filter { other in
                members[other]?.isPresent == true && facts(of: other).release < .knowsGuests
            },
            offersExit: facts(of: member).offeredExit != nil,
            openExits: members.keys.sorted().filter { other in
                facts(of: other).offeredExit != nil && facts(of: other).release == .knowsGuests
            })
    }

    /// Returns a guest's allowed destinations via `member`: the mesh, and the subnets that the
    /// member advertises or accepts.
    private func guestNetworks(via member: NodeID) -> [IPPrefix] {
        let accepted = facts(of: member).acceptedNetworks
        let others = members.keys.filter { $0 != member && members[$0]?.isPresent == true } + [id]
        let carried = others.flatMap { facts(of: $0).offeredNetworks }.filter(accepted.cover)
        return meshPrefixes + Set(facts(of: member).offeredNetworks + carried).sorted()
    }

    /// A guest tries these in order, so DNS keeps working if the first one is down.
    private func guestNameServers(via member: NodeID) -> [IPAddress] {
        let others = members.keys.sorted().filter { other in
            members[other]?.isPresent == true && facts(of: other).release >= .knowsGuests
        }
        let all = [member] + (others + [id]).filter { $0 != member }
        return all.prefix(Node.guestNameServerLimit).compactMap { server in
            server == id ? ipv4 ?? ipv6 : members[server].map { $0.ipv4 ?? $0.certificate.ipv6 }
        }
    }

    /// The maximum that resolvers use (resolv.conf(5)).
    private static let guestNameServerLimit = 3
}

extension IPAddress {
    /// Ranks an address by reachability; 0 is the most widely reachable.
    fileprivate var distance: Int {
        (isPrivate || isShared ? 2 : 0) + (isIPv4 ? 0 : 1)
    }
}
