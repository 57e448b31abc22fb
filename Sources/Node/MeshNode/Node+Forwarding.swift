import AccessPolicy
import ClusterModel
import Cryptography
import Membership
import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

/// The part of ``Node/forwarding`` that has changed.
package enum ForwardingChange: Equatable, Sendable {
    /// Only the endpoints and sessions of these members.
    case tunnels(Set<NodeID>)
    case all

    /// Combines this change with one that is not published yet.
    package func merged(with earlier: ForwardingChange?) -> ForwardingChange {
        switch (self, earlier) {
        case (_, nil): self
        case (.tunnels(let members), .tunnels(let others)?): .tunnels(members.union(others))
        case (.all, _), (_, .all?): .all
        }
    }
}

/// The routes, packet filter and relay channels that the node provides to the data plane.
extension Node {
    /// The forwarding entries for all members and for the guests served here.
    package var forwarding: [ForwardingPeer] {
        let machines = machines
        return members.keys.sorted().compactMap { forwarding(to: $0, machines) } + otherForwarding
    }

    /// Returns the ``forwarding`` entries of some members.
    package func forwarding(to some: Set<NodeID>) -> [ForwardingPeer] {
        let machines = machines
        return some.sorted().compactMap { forwarding(to: $0, machines) }
    }

    /// The destinations whose flows stay with their machine; publish them with ``forwarding``.
    package var anycastRoutes: [AnycastRoute] {
        routes.anycastRoutes + services.anycastRoutes + [cluster.api.route].compactMap { $0 }
    }

    /// The local TCP service that accepts no connection from a peer; publish it with ``forwarding``.
    package var closedService: SocketAddress? {
        guard cluster.coordinator.isRaftPortClosed else { return nil }
        return records.address.ipv4.map { SocketAddress(ip: $0, port: UInt16(EtcdPlan.peerPort)) }
    }

    /// Selects the next hops of the Services and of the Kubernetes API.
    mutating func routeServices() {
        let (machines, now) = (machines, context.now.boot)
        services.route(besides: guests.book, cluster, machines, reachability.paths, at: now)
        cluster.routeAPI(machines, reachability.paths, at: now)
        let hops = Array(services.nextHops.values) + [cluster.api.nextHop].compactMap { $0 }
        let hasPeers = !services.anycastRoutes.isEmpty || cluster.api.route?.isLocal == false
        let check = services.probes.send(for: hops, &context)
        services.deadline = check ?? (hasPeers ? machines.nextFlowChange(after: now) : nil)
    }

    /// Returns the ``forwarding`` entry of the member or guest that owns a session.
    package func forwarding(ofSession localIndex: UInt32) -> ForwardingPeer? {
        if let member = peering.member(ofSession: localIndex) {
            return forwarding(to: member, machines)
        }
        return otherForwarding.first { $0.receiving.contains { $0.localIndex == localIndex } }
    }

    /// The entries of guests and of restricted sessions.
    private var otherForwarding: [ForwardingPeer] {
        (guests.tunnels.isEmpty ? [] : guests.forwarding(routedSubnets: routedSubnets, machines))
            + restricted.forwarding.filter { guests.book.guests[$0.key] == nil }
    }

    private func forwarding(to node: NodeID, _ machines: MachineDirectory) -> ForwardingPeer? {
        guard let member = members[node] else { return nil }
        var prefixes =
            member.addresses.reversed().map { IPPrefix(host: $0) }
            + cluster.servicePrefixes(of: node, machines)
        prefixes +=
            routes.networks(through: node) + routes.podNetworks(of: member, machines)
            + (services.prefixes[node] ?? [])
        prefixes += guests.addresses(through: node).map { IPPrefix(host: $0) }
        let endpoint = member.endpoint.flatMap { reachability.paths.route([], to: $0)?.address }
        return ForwardingPeer(
            key: member.certificate.staticKey, endpoint: endpoint, prefixes: prefixes,
            exitPrefixes: routes.exitPrefixes(through: node, machines),
            standbyPrefixes: routes.standbys[node] ?? [],
            // Without an endpoint, packets are queued and the node is notified.
            sending: endpoint == nil ? nil : member.sending, receiving: member.sessions,
            channel: member.endpoint?.relayChannel ?? 0, address: member.endpoint,
            pathLimit: member.pathMTU?.limit, reassemblesFragments: member.reassemblesFragments,
            usesSegmentation: member.segmentation.isUsable,
            propagatesECN: member.propagatesECN,
            isSampled: settings.runsDatastore && member.state != .alive)
    }

    /// Returns the filter to publish together with ``forwarding``, or `nil` without a policy.
    ///
    /// - Parameter former: returned if it is still current, because sessions change more often.
    package func packetFilter(reusing former: PacketFilter? = nil) -> PacketFilter? {
        guard let evaluator = access.evaluator else { return nil }
        let directory = AccessDirectory(machines, routes, services, guests, cluster)
        if former?.evaluator === evaluator, former?.directory == directory { return former }
        return PacketFilter(evaluator, directory: directory)
    }

    /// Decapsulates a relayed datagram, for an interpreter that decrypts packets itself.
    package func relayed(_ bytes: [UInt8], from source: SocketAddress) -> RelayedDatagram? {
        reachability.paths.decapsulate(bytes, from: source)
    }

    /// The relay channels for the packet threads.
    package var relaying: ForwardingChannels {
        ForwardingChannels(
            carried: reachability.paths.forwardedChannels, ended: reachability.paths.relayedChannels
        )
    }
}
