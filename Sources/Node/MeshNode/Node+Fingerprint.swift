import MeshBase

extension Node {
    /// Hashes all state that affects the node's future behavior.
    package func fingerprint(into fingerprint: inout Fingerprint) {
        trust.fingerprint(into: &fingerprint)
        membership.tunnels.fingerprint(into: &fingerprint)
        reachability.paths.fingerprint(into: &fingerprint)
        records.ledger.fingerprint(into: &fingerprint)
        membership.swim.fingerprint(into: &fingerprint)
        cluster.founding.fingerprint(into: &fingerprint)
        cluster.leases.fingerprint(into: &fingerprint)
        cluster.coordinator.fingerprint(into: &fingerprint)
        cluster.maintenance.fingerprint(into: &fingerprint)
        routes.fingerprint(into: &fingerprint)
        guests.fingerprint(into: &fingerprint)
        joins.fingerprint(into: &fingerprint)
        restricted.fingerprint(into: &fingerprint)
        reachability.localDiscovery?.fingerprint(into: &fingerprint)
        reachability.dht?.agent.fingerprint(into: &fingerprint)
        reachability.portMapper?.fingerprint(into: &fingerprint)
        fingerprint.mix(ipv4?.description ?? "-")
        fingerprint.mix(UInt64(records.plans.index))
        for network in records.plans.outside { fingerprint.mix("\(network)") }
        fingerprint.mix(UInt64(records.address.priority.rawValue))
        fingerprint.mix(records.address.provenAt)
        fingerprint.mix(records.address.isSettled)
        for certificate in membership.keyClaimants { fingerprint.mix(certificate.nodeID) }
        reachability.secrets.fingerprint(into: &fingerprint)
        fingerprint.mix(forgetting.deadline)
        fingerprint.mix(membership.nextSearch)
        fingerprint.mix(membership.earlySearch)
        for neighbor in membership.neighbors.keys.sorted() { fingerprint.mix(neighbor) }
        fingerprint.mix(membership.isLeaving)
        fingerprint.mix(identityCheckEnd)
        fingerprint.mix(concededTo != nil)
        for id in membership.pings.keys.sorted() { fingerprint.mix(UInt64(id)) }
        for member in members.keys.sorted() {
            fingerprint.mix(member)
            members[member]?.fingerprint(into: &fingerprint)
        }
    }
}
