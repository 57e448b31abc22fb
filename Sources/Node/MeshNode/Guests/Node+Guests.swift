import Cryptography
import Membership
import MeshBase
import NetAddress
import WireGuard

/// Guests, as the whole node sees them.
extension Node {
    /// Reads what the ledger says about guests, if that changed.
    mutating func updateGuests() {
        guard records.guestsAreStale else { return }
        records.guestsAreStale = false
        let entries = records.ledger.entries(bucket: GuestEntry.bucket)
        let book = GuestBook(
            entries, knownRemovals: guests.book.removed.union(records.removalsBeforeRevocation),
            meshID: configuration.token.meshID, isMemberKey: isMemberKey)
        records.removalsBeforeRevocation = []
        if book != guests.book { replaceGuestBook(with: book) }
        recordGuestRemovals()
    }

    private mutating func replaceGuestBook(with book: GuestBook) {
        let changes = guests.update(book)
        for key in changes.ended { membership.endGuest(key, &context) }
        // Those who went to another member may come back.
        for key in changes.letIn + changes.ended where book.guests[key] != nil {
            membership.takeGuest(key)
        }
        updateGuestAddresses()
        records.zoneContent.membersChanged = true
        context.act(.forwardingChanged)
    }

    /// A member came or went, whose tunnel key may stand in a guest's entry.
    mutating func updateGuestKeys() {
        let book = guests.book
        guard
            book.guests.keys.contains(where: isMemberKey)
                || !book.memberKeys.allSatisfy(isMemberKey)
        else { return }
        records.guestsAreStale = true
        updateGuests()
    }

    func isMemberKey(_ key: StaticPublicKey) -> Bool {
        membership.nodesByKey[key] != nil || key == membership.tunnels.publicKey
    }

    /// Takes from guests every address that a machine or the Kubernetes API has. Any member can write any
    /// address into a guest's entry, so a guest never wins a conflict.
    mutating func updateGuestAddresses() {
        guard !guests.book.guests.isEmpty || !guests.addresses.isEmpty else { return }
        let former = guests.addresses
        let machines: [IPAddress?] =
            [ipv4, ipv6] + members.values.flatMap { [$0.ipv4, $0.certificate.ipv6] }
        let reserved = machines + [Node.serviceAddress(in: ipv4Plan)]
        guests.updateAddresses(besides: Set(reserved.compactMap { $0 }), in: meshBlocks)
        if guests.addresses != former { context.act(.forwardingChanged) }
    }

    /// Tells the others which guests are here, if that is due.
    mutating func runGuestTimer() {
        guard let due = guests.deadline, due <= context.now.boot else { return }
        records.publish(
            bucket: GuestEntry.bucket, key: GuestEntry.servedKey,
            value: guests.announcement(at: context.now.boot), &context)
    }

    /// An authenticated packet of a guest came from another address.
    mutating func guestMoved(_ key: StaticPublicKey, to address: SocketAddress) {
        guard guests.tunnels[key] != nil, !address.isVirtual,
            !reachability.leadsThroughMesh(address)
        else { return }
        membership.tunnels.endpointMoved(key, to: address)
        guests.follow(.endpointChanged(key, address), &context)
    }

    /// What the packet threads need of the guests that are here.
    var guestForwarding: [ForwardingPeer] {
        guard !guests.tunnels.isEmpty else { return [] }
        // Routes in use, not accepted blocks: those may cover this machine's LAN or the Internet.
        let networks = meshBlocks + records.facts.offeredNetworks + carriedNetworks
        let withExit = networks + (records.facts.offeredExit?.blocks ?? [])
        return guests.tunnels.sorted { $0.key < $1.key }.map { key, tunnel in
            // What comes before the others know that the guest moved has no right to its addresses.
            let isHere = guests.server(of: key) == id
            return ForwardingPeer(
                key: key, endpoint: tunnel.endpoint,
                prefixes: isHere ? (guests.addresses[key] ?? []).map { IPPrefix(host: $0) } : [],
                sending: tunnel.endpoint == nil ? nil : tunnel.sending,
                receiving: tunnel.sessions,
                // Nobody can ask a stock app whether joined datagrams arrive.
                usesSegmentation: false, isGuest: true,
                guestDestinations: guests.book.guests[key]?.allowsExit == true ? withExit : networks
            )
        }
    }
}

extension Members {
    /// Answers handshakes of a guest from now on.
    mutating func takeGuest(_ key: StaticPublicKey) {
        guard nodesByKey[key] == nil else { return }
        tunnels.setPeer(TunnelPeerConfiguration(publicKey: key))
    }

    /// Ends the sessions of a guest, and refuses its handshakes.
    mutating func endGuest(_ key: StaticPublicKey, _ context: inout StepContext) {
        guard nodesByKey[key] == nil else { return }
        var results: [TunnelAction] = []
        tunnels.removePeer(key, into: &results)
        apply(results, &context)
    }

    /// Packets wait for a guest whose session is over.
    mutating func callGuest(_ key: StaticPublicKey, _ context: inout StepContext) {
        guard nodesByKey[key] == nil, tunnels.contains(peer: key) else { return }
        var results: [TunnelAction] = []
        tunnels.connect(key, at: context.now, random: &context.random, into: &results)
        apply(results, &context)
    }
}
