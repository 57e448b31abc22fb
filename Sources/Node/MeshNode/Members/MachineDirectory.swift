import AccessPolicy
import Bootstrap
import Leases
import Membership
import MeshBase
import NetAddress
import PathDiscovery

/// The machines of the mesh, including this one: their names, addresses and roles.
///
/// Components receive it as an argument. Storing it would make the next change copy the member table.
package struct MachineDirectory: Sendable {
    /// This machine.
    let id: NodeID
    let settings: NodeSettings
    let ipv4: IPAddress?
    let ipv6: IPAddress
    let ownFacts: MachineFacts
    let ownHardware: HardwareProof?
    let members: [NodeID: Member]
    let ipv4Range: IPPrefix
    let meshID: [UInt8]
    let meshName: String
    let rules: MembershipRules
    /// `nil` without an access policy.
    let evaluator: AccessEvaluator?
    /// See ``Access/appointedFounder``.
    let appointedFounder: NodeID?

    /// The mesh's own IPv4 and IPv6 prefixes.
    package var meshPrefixes: [IPPrefix] { [ipv4Range, MeshAddressing.prefix(meshID: meshID)] }

    var hostnames: [NodeID: String] {
        Records.hostnames(
            among: members, and: id, named: settings.hostname, claim: ownFacts.hostnameClaim,
            HostnameRanking(rules.state))
    }

    /// The IPv4 addresses of the machines and of the Kubernetes API.
    var reservedIPv4s: Set<IPAddress> {
        let others = members.values.map(\.ipv4)
        return Set((others + [ipv4, Cluster.serviceAddress(in: ipv4Range)]).compactMap { $0 })
    }

    /// The members that are alive or suspect, ascending by ID.
    var presentMembers: [NodeID] { members.compactMap { $1.isPresent ? $0 : nil }.sorted() }

    func label(of member: NodeID) -> String { members.label(of: member) }

    /// Returns a member's published facts. Empty until they arrive.
    package func facts(of node: NodeID) -> MachineFacts {
        node == id ? ownFacts : members[node]?.facts ?? MachineFacts()
    }

    package func addresses(of node: NodeID) -> [IPAddress] {
        node == id ? [ipv4, ipv6].compactMap { $0 } : members[node]?.addresses ?? []
    }

    /// Finds a member by node ID, unique ID prefix, hostname or overlay address.
    package func member(named text: String) -> NodeID? {
        let lowered = canonicalMachineName(text, zone: settings.zone(ofMesh: meshName))
        let names = hostnames
        if let exact = names.first(where: { $0.value.lowercased() == lowered })?.key {
            return exact
        }
        if let address = IPAddress(text) {
            if address == ipv4 || address == ipv6 { return id }
            return members.first {
                $0.value.certificate.ipv6 == address || $0.value.ipv4 == address
            }?
            .key
        }
        guard lowered.count >= 4 else { return nil }
        let qualified = QualifiedHostname(lowered)
        let matches = ([id] + members.keys).filter { node in
            guard let qualified else { return node.description.hasPrefix(lowered) }
            let requested = node == id ? settings.hostname : members[node]?.record?.hostname
            return requested?.lowercased() == qualified.hostname
                && node.description.hasPrefix(qualified.digits)
        }
        return matches.count == 1 ? matches.first : nil
    }

    /// Returns a human-readable description of a lease's status.
    package func text(of status: LeaseStatus, at now: BootInstant) -> String {
        status.text(at: now) { node in
            (node == id ? settings.hostname : members[node]?.record?.hostname) ?? node.short
        }
    }

    /// Returns the member as a next-hop candidate, or nothing if it is absent.
    func routeCandidate(_ node: NodeID, _ paths: PathFinder, at now: BootInstant)
        -> [RouteCandidate]
    {
        guard let member = members[node], member.isPresent else { return [] }
        let path = paths.selectedSnapshot(of: node, at: now)
        return [
            RouteCandidate(
                node,
                isResponsive: member.state == .alive && path?.state != .broken
                    && path?.state != .filtered,
                isDirect: path?.address.isDirect ?? false, roundTrip: path?.roundTrip,
                lastResponse: member.lastReply)
        ]
    }
}

extension [NodeID: Member] {
    func label(of member: NodeID) -> String {
        self[member]?.record.map { "\($0.hostname) (\(member.short))" } ?? member.short
    }
}
