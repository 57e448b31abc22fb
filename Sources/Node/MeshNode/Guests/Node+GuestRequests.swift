import Cryptography
import Ledger
import MeshBase
import NetAddress

/// Why a guest is not let in or not removed.
package enum GuestProblem: Error, Hashable, Sendable {
    /// Not one DNS label.
    case name(String)
    /// A machine or another guest is called so.
    case taken(String)
    /// The public key is that of somebody else, or no key at all.
    case key
    /// There are as many guests as the mesh takes.
    case full
    /// This member let in as many as one may.
    case hostFull
    /// The guest is to use an exit node, and this member is not one.
    case noExit
    /// Nobody is called so.
    case missing(String)
    case ledger(LedgerProblem)
}

/// A guest as this member sees it.
package struct GuestStatus: Hashable, Sendable {
    package var guest: Guest
    /// In the zone: that of the guest, unless somebody else has it.
    package var name: String
    /// What it is reached at; without the IPv4 address when a machine has that.
    package var addresses: [IPAddress]
    /// Who has its latest handshake; `nil` when it never came.
    package var server: NodeID?
    /// The rest is known where the guest is.
    package var sinceHandshake: Duration?
    package var endpoint: SocketAddress?
    package var receivedBytes: UInt64?
    package var sentBytes: UInt64?
}

/// What the app of a guest has to know of a member.
package struct GuestAccess: Hashable, Sendable {
    package var member: NodeID
    package var publicKey: StaticPublicKey
    /// Where the member may be, the address that is reached from most places first.
    package var endpoints: [SocketAddress]
    /// What the guest reaches through it.
    package var networks: [IPPrefix]
    /// Members whose name servers answer guests, this one first.
    package var nameServers: [IPAddress]
    /// Members of earlier releases that are there: they take nothing from guests.
    package var unreached: [NodeID]
    /// Whether the member is an exit node.
    package var offersExit: Bool
    /// Exit nodes of earlier releases, which forward to the Internet for every guest that they serve.
    package var openExits: [NodeID]
}

/// What people ask about guests.
extension Node {
    /// Lets a device in. Every member takes its handshakes as soon as it hears of it.
    ///
    /// - Parameters:
    ///   - name: one DNS label.
    ///   - key: made by the device or for it; nobody here learns the private one.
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
        guard guests.book.guests.count < GuestBook.limit else { throw .full }
        let own = guests.book.guests.values.count { $0.host == id }
        guard own < GuestBook.hostLimit else { throw .hostFull }
        let ipv4 = records.freeAddress(forGuest: NodeID(key.bytes), mesh, at: context.now.boot)
        do throws(LedgerProblem) {
            try records.put(
                bucket: GuestEntry.bucket, key: GuestEntry.key(of: key),
                value: GuestEntry.letIn(name: name, ipv4: ipv4, allowsExit: allowsExit).encoded,
                &context)
        } catch {
            throw .ledger(error)
        }
    }

    /// Removes a guest, whoever let it in. Every member ends its sessions as soon as it hears of it.
    package mutating func removeGuest(
        _ name: String, at now: Now, into actions: inout [NodeAction]
    ) throws(GuestProblem) -> GuestStatus {
        guard let status = guest(named: name, at: now.boot) else { throw .missing(name) }
        try step(at: now, into: &actions) { node throws(GuestProblem) in
            do throws(LedgerProblem) {
                try node.recordRemoval(of: status.guest.key)
            } catch {
                throw .ledger(error)
            }
        }
        return status
    }

    /// By its name in the zone, by the one that it was given, or by its public key.
    private func guest(named text: String, at now: BootInstant) -> GuestStatus? {
        let all = guestStatus(at: now)
        let name = text.lowercased()
        if let found = all.first(where: { $0.name == name || "\($0.guest.key)" == text }) {
            return found
        }
        let matches = all.filter { $0.guest.name == name }
        return matches.count == 1 ? matches.first : nil
    }

    /// All guests by name.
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

    /// What a guest's app needs to come to a member, or to this one; `nil` for one that is not known.
    package func guestAccess(via other: NodeID?) -> GuestAccess? {
        let member = other ?? id
        let record = member == id ? records.formerRecord : members[member]?.record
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

    /// Where packets of a guest may go through a member: the mesh, and the networks that the member offers
    /// or reaches through others.
    private func guestNetworks(via member: NodeID) -> [IPPrefix] {
        let accepted = facts(of: member).acceptedNetworks
        let others = members.keys.filter { $0 != member && members[$0]?.isPresent == true } + [id]
        let carried = others.flatMap { facts(of: $0).offeredNetworks }.filter(accepted.cover)
        return meshBlocks + Set(facts(of: member).offeredNetworks + carried).sorted()
    }

    /// A guest asks them in turn, so names go on when the first one is gone.
    private func guestNameServers(via member: NodeID) -> [IPAddress] {
        let others = members.keys.sorted().filter { other in
            members[other]?.isPresent == true && facts(of: other).release >= .knowsGuests
        }
        let all = [member] + (others + [id]).filter { $0 != member }
        return all.prefix(Node.nameServersOfGuests).compactMap { server in
            server == id ? ipv4 ?? ipv6 : members[server].map { $0.ipv4 ?? $0.certificate.ipv6 }
        }
    }

    /// As many as resolvers ask (resolv.conf(5)).
    private static let nameServersOfGuests = 3
}

extension IPAddress {
    /// 0 for what is reached from everywhere by most, and more for less.
    fileprivate var distance: Int {
        (isPrivate || isShared ? 2 : 0) + (isIPv4 ? 0 : 1)
    }
}
