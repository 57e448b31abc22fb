import Cryptography
import Membership
import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

/// Keeps the guests' tunnels in line with the ledger.
extension Guests {
    /// Reloads the guests from the ledger if their entries or the members' tunnel keys changed.
    ///
    /// - Returns: whether the table changed.
    mutating func reload(
        _ records: inout Records, _ membership: inout Members, _ context: inout StepContext
    ) -> Bool {
        defer { recordRemovals(membership, &records, &context) }
        guard
            records.guestsAreStale
                || book.guests.keys.contains(where: { membership.isMemberKey($0) })
                || book.memberKeys.contains(where: { !membership.isMemberKey($0) })
        else { return false }
        let table = GuestTable(
            records.ledger.entries(bucket: GuestEntry.bucket),
            knownRemovals: book.removed.union(records.removalsBeforeRevocation),
            meshID: records.token.meshID, isMemberKey: membership.isMemberKey)
        (records.guestsAreStale, records.removalsBeforeRevocation) = (false, [])
        guard table != book else { return false }
        let changes = update(table)
        for key in changes.ended { membership.disconnectGuest(key, &context) }
        // Guests that moved to another member may come back.
        for key in changes.added + changes.ended where book.guests[key] != nil {
            membership.acceptGuest(key)
        }
        return true
    }

    /// Publishes the guests served here, if that is due.
    mutating func runTimer(_ records: inout Records, _ context: inout StepContext) {
        guard context.isDue(deadline) else { return }
        records.publish(
            bucket: GuestEntry.bucket, key: GuestEntry.servedKey,
            value: announcement(at: context.now.boot), &context)
    }

    /// Updates a guest's endpoint after an authenticated packet from a new address.
    mutating func endpointMoved(
        _ key: StaticPublicKey, to address: SocketAddress, _ paths: PathFinder,
        _ membership: inout Members, _ context: inout StepContext
    ) {
        guard tunnels[key] != nil, !address.isVirtual,
            !paths.isRoutedThroughMesh(address)
        else { return }
        membership.tunnels.endpointMoved(key, to: address)
        tunnelChanged(.endpointChanged(key, address), &context)
    }

    /// The forwarding entries for the guests that this node serves.
    func forwarding(routedSubnets: [IPPrefix], _ machines: MachineDirectory) -> [ForwardingPeer] {
        // Routes in use, not accepted blocks: those may cover this machine's LAN or the Internet.
        let networks = machines.meshPrefixes + machines.ownFacts.offeredNetworks + routedSubnets
        let withExit = networks + (machines.ownFacts.offeredExit?.blocks ?? [])
        return tunnels.sorted { $0.key < $1.key }.map { key, tunnel in
            // The guest may use its addresses here only once this node is its serving member.
            let isHere = server(of: key) == node
            return ForwardingPeer(
                key: key, endpoint: tunnel.endpoint,
                prefixes: isHere ? (addresses[key] ?? []).map { IPPrefix(host: $0) } : [],
                sending: tunnel.endpoint == nil ? nil : tunnel.sending,
                receiving: tunnel.sessions,
                // A standard WireGuard app cannot be probed to check that GSO works.
                usesSegmentation: false, isGuest: true,
                guestDestinations: book.guests[key]?.allowsExit == true ? withExit : networks
            )
        }
    }
}

extension Members {
    func isMemberKey(_ key: StaticPublicKey) -> Bool {
        nodesByKey[key] != nil || key == tunnels.publicKey
    }

    /// Starts accepting handshakes from a guest.
    mutating func acceptGuest(_ key: StaticPublicKey) {
        guard nodesByKey[key] == nil else { return }
        tunnels.setPeer(TunnelPeerConfiguration(publicKey: key))
    }

    /// Closes a guest's sessions and rejects its handshakes.
    mutating func disconnectGuest(_ key: StaticPublicKey, _ context: inout StepContext) {
        guard nodesByKey[key] == nil else { return }
        var results: [TunnelAction] = []
        tunnels.removePeer(key, into: &results)
        apply(results, &context)
    }

    /// Starts a handshake with a guest whose session expired while packets are queued for it.
    mutating func connectGuest(_ key: StaticPublicKey, _ context: inout StepContext) {
        guard nodesByKey[key] == nil, tunnels.contains(peer: key) else { return }
        var results: [TunnelAction] = []
        tunnels.connect(key, at: context.now, random: &context.random, into: &results)
        apply(results, &context)
    }
}
