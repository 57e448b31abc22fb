import Cryptography
import Membership
import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

/// Keeps the guests' tunnels in line with the ledger.
extension Node {
    /// Reads the guests from the ledger.
    mutating func reloadGuests() {
        let knownRemovals = guests.book.removed.union(records.removalsBeforeRevocation)
        records.removalsBeforeRevocation = []
        let table = GuestTable(
            records.ledger.entries(bucket: GuestEntry.bucket), knownRemovals: knownRemovals,
            meshID: records.token.meshID, isMemberKey: peering.isMemberKey)
        guard table != guests.book else { return }
        let changes = guests.update(table)
        for key in changes.ended { peering.disconnectGuest(key, &context) }
        // Guests that moved to another member may come back.
        for key in changes.added + changes.ended where table.guests[key] != nil {
            peering.acceptGuest(key)
        }
        guests.updateAddresses(machines)
    }

    /// Publishes the guests served here, if that is due.
    mutating func runGuestTimer() {
        guard context.isDue(guests.deadline) else { return }
        let served = guests.announcement(at: context.now.boot)
        records.publish(
            bucket: GuestEntry.bucket, key: GuestEntry.servedKey, value: served, &context)
    }

    /// Updates a guest's endpoint after an authenticated packet from a new address.
    mutating func guestMoved(_ key: StaticPublicKey, to address: SocketAddress) {
        guard guests.tunnels[key] != nil, !address.isVirtual,
            !reachability.paths.isRoutedThroughMesh(address)
        else { return }
        peering.tunnels.endpointMoved(key, to: address)
        guests.tunnelChanged(.endpointChanged(key, address), &context)
    }
}

extension Guests {
    /// The forwarding entries for the guests that this node serves.
    func forwarding(routedSubnets: [IPPrefix], _ machines: MachineDirectory) -> [ForwardingPeer] {
        // Routes in use, not accepted blocks: those may cover this machine's LAN or the Internet.
        let networks = machines.meshPrefixes + machines.ownFacts.offeredNetworks + routedSubnets
        let withExit = networks + (machines.ownFacts.offeredExit?.blocks ?? [])
        let usesSegmentation = machines.members.provesSegmentation
        return tunnels.sorted { $0.key < $1.key }.map { key, tunnel in
            // The guest may use its addresses here only once this node is its serving member.
            let isHere = server(of: key) == node
            return ForwardingPeer(
                key: key, endpoint: tunnel.endpoint,
                prefixes: isHere ? (addresses[key] ?? []).map { IPPrefix(host: $0) } : [],
                sending: tunnel.endpoint == nil ? nil : tunnel.sending,
                receiving: tunnel.sessions,
                usesSegmentation: usesSegmentation, isGuest: true,
                guestDestinations: book.guests[key]?.allowsExit == true ? withExit : networks
            )
        }
    }
}

extension Peering {
    func isMemberKey(_ key: StaticPublicKey) -> Bool {
        keys.holder(of: key) != nil || key == tunnels.publicKey
    }

    /// Starts accepting handshakes from a guest.
    mutating func acceptGuest(_ key: StaticPublicKey) {
        guard keys.holder(of: key) == nil else { return }
        tunnels.setPeer(TunnelPeerConfiguration(publicKey: key))
    }

    /// Closes a guest's sessions and rejects its handshakes.
    mutating func disconnectGuest(_ key: StaticPublicKey, _ context: inout StepContext) {
        guard keys.holder(of: key) == nil else { return }
        var results: [TunnelAction] = []
        tunnels.removePeer(key, into: &results)
        apply(results, &context)
    }

    /// Starts a handshake with a guest whose session expired while packets are queued for it.
    mutating func connectGuest(_ key: StaticPublicKey, _ context: inout StepContext) {
        guard keys.holder(of: key) == nil, tunnels.contains(peer: key) else { return }
        let results = context.run { tunnels.connect(key, &$0) }
        apply(results, &context)
    }
}
