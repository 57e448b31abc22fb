import ClusterPlan
import Ledger
import MeshBase
import NetAddress

/// This machine's IPv4 address in the mesh, and what rests on it.
struct OwnAddress: Sendable {
    /// `nil` while no candidate is free, or a network of this machine is in the way.
    var ipv4: IPAddress?
    /// Whether it was looked for at all.
    var isChosen = false
    /// Which of this machine's candidates `ipv4` is.
    var candidate = 0
    var priority = ClaimPriority.requested
    /// From when on no newcomer takes it; `nil` before this node met anybody.
    var provenAt: BootInstant?
    /// Whether the trial of `ipv4` is over.
    var isSettled = false
}

/// The IPv4 address of a member, after all claims on it are resolved.
package struct AssignedAddress: Hashable, Sendable {
    package let ipv4: IPAddress
    /// From when on no newcomer takes it.
    var provenAt: BootInstant
}

/// Why a claim on an IPv4 address wins over others, the best reason first. What a claimant says of
/// itself comes last: anybody can say it.
private struct ClaimRank: Comparable {
    /// The datastore lists the claimant as its member at the address, which never changes there.
    var isListed = false
    /// It is there: a machine that was installed anew gets the address of its former self.
    var isPresent = false
    /// It had the address before the others came.
    var isProven = false
    /// It says that it asked a server to admit it under the address, or uses it in a datastore.
    var isPromised = false

    static func < (first: ClaimRank, second: ClaimRank) -> Bool {
        first.weight < second.weight
    }

    private var weight: Int {
        (isListed ? 8 : 0) + (isPresent ? 4 : 0) + (isProven ? 2 : 0) + (isPromised ? 1 : 0)
    }
}

/// The IPv4 addresses of the mesh: who claims one, and who has it.
extension Records {
    /// Machines that start together, or whose network was cut for a moment, resolve their claims in
    /// less; whoever has an address for longer keeps it.
    static let addressTrial = Duration.seconds(120)
    /// A plan so full that this many candidates are taken has no room.
    private static let candidateLimit = 4_096

    /// The owner of every claimed address: among the best claims the lowest hash.
    private func addressOwners(
        _ mesh: MeshView, at now: BootInstant
    ) -> [IPAddress: NodeID] {
        let shared = mesh.cluster.serviceAddress(in: plans.current)
        var claims: [IPAddress: [NodeID]] = [:]
        for (member, facts) in mesh.members {
            // What is outside the plan leads nowhere from here.
            guard let claimed = facts.record?.ipv4, claimed != shared,
                plans.current.contains(claimed)
            else { continue }
            claims[claimed, default: []].append(member)
        }
        if let ipv4 = address.ipv4 { claims[ipv4, default: []].append(node) }
        var owners: [IPAddress: NodeID] = [:]
        for (address, claimants) in claims {
            guard claimants.count > 1 else {
                owners[address] = claimants.first
                continue
            }
            let ranked = claimants.map { ($0, rank(of: $0, at: address, mesh, now: now)) }
            let best = ranked.map(\.1).max()
            owners[address] = ContestedClaim.winner(
                among: ranked.filter { $0.1 == best }.map(\.0), value: address.bytes)
        }
        return owners
    }

    private func rank(
        of claimant: NodeID, at claimed: IPAddress, _ mesh: MeshView, now: BootInstant
    ) -> ClaimRank {
        let isOwn = claimant == node
        let member = mesh.members[claimant]
        let assigned = member?.address?.ipv4 == claimed ? member?.address : nil
        let provenAt = isOwn ? address.provenAt : assigned?.provenAt
        let priority = isOwn ? address.priority : member?.record?.priority ?? .requested
        return ClaimRank(
            isListed: mesh.cluster.coordinator.lists(claimant, at: claimed),
            isPresent: isOwn || member.map { $0.isPresent } ?? false,
            isProven: provenAt.map { $0 <= now } ?? false, isPromised: priority > .requested)
    }

    /// Gives every address to one claimant; moves on when ours is another's.
    mutating func resolveClaims(_ mesh: MeshView, _ context: inout StepContext) {
        let now = context.now.boot
        let owners = addressOwners(mesh, at: now)
        for member in mesh.members.keys.sorted() {
            let claimed = mesh.members[member]?.record?.ipv4
            let assigned = claimed.flatMap { owners[$0] == member ? $0 : nil }
            guard mesh.members[member]?.address?.ipv4 != assigned else { continue }
            context.emit(
                .addressAssigned(
                    member,
                    assigned.map {
                        AssignedAddress(ipv4: $0, provenAt: now + Records.addressTrial)
                    }))
        }
        if let ipv4 = address.ipv4 {
            if owners[ipv4] != node { leaveAddress(mesh, &context) }
        } else if lacksFreeAddress, freeCandidate(of: node, from: 0, mesh, at: now) != nil {
            renewAddress(mesh, &context)
        }
    }

    /// Claims that an earlier life of this node knew are older than those that come now.
    func trustRestoredAddresses(
        of members: [NodeID: Member], _ context: inout StepContext
    ) {
        for (member, facts) in members {
            guard var assigned = facts.address else { continue }
            assigned.provenAt = context.now.boot
            context.emit(.addressAssigned(member, assigned))
        }
    }

    // MARK: - This machine's address

    /// Goes on with the address of an earlier life, or claims one.
    mutating func chooseAddress(_ mesh: MeshView, _ context: inout StepContext) {
        address.isChosen = true
        let former = formerRecord
        address.priority = hasClusterData ? .used : min(former?.priority ?? .requested, .promised)
        guard fixedIPv4 == nil, let kept = former?.ipv4, isUsable(kept) else {
            return claimAddress(mesh, &context)
        }
        address.ipv4 = kept
        // Alone it had nobody to resolve the claim with.
        if !mesh.members.isEmpty {
            address.provenAt = context.now.boot
            address.isSettled = true
        }
        publishRecord(&context)
    }

    /// The address of a datastore never changes, so it stays beside other networks.
    private func isUsable(_ ipv4: IPAddress) -> Bool {
        plans.current.contains(ipv4) && (plans.conflicts.isEmpty || address.priority > .requested)
    }

    /// Claims the address that the user insists on, else the first candidate that nobody else claims;
    /// none while a network of this machine is in the way.
    private mutating func claimAddress(_ mesh: MeshView, _ context: inout StepContext) {
        if let fixedIPv4 {
            address.ipv4 = isUsable(fixedIPv4) ? fixedIPv4 : nil
        } else {
            address.ipv4 =
                plans.conflicts.isEmpty ? nextCandidate(mesh, at: context.now.boot) : nil
        }
        if address.ipv4 == nil, let problem = addressProblem(mesh) {
            context.log(.warning, problem)
        }
        publishRecord(&context)
    }

    /// The next own candidate, from the present one on, that nobody else claims.
    private mutating func nextCandidate(_ mesh: MeshView, at now: BootInstant) -> IPAddress? {
        let found = freeCandidate(of: node, from: address.candidate, mesh, at: now)
        address.candidate = found?.index ?? 0
        return found?.address
    }

    /// Whether this machine has no address because others had taken all.
    var lacksFreeAddress: Bool {
        address.isChosen && address.ipv4 == nil && fixedIPv4 == nil && plans.conflicts.isEmpty
    }

    /// The first candidate of a guest that neither a machine nor another guest has.
    func freeAddress(forGuest key: NodeID, _ mesh: MeshView, at now: BootInstant) -> IPAddress? {
        let found = freeCandidate(of: key, from: 0, mesh, at: now)?.address
        return found.flatMap { mesh.guests.book.ipv4s.contains($0) ? nil : $0 }
    }

    /// The first candidate that no machine claims. It is a guest's address only if no other is left:
    /// guests must not keep a machine out.
    private func freeCandidate(
        of node: NodeID, from first: Int, _ mesh: MeshView, at now: BootInstant
    ) -> (index: Int, address: IPAddress)? {
        let taken = addressOwners(mesh, at: now)
        let reserved = Node.serviceAddress(in: plans.current)
        var lastResort: (index: Int, address: IPAddress)?
        for index in first..<max(first, Records.candidateLimit) {
            let candidate = AddressCandidates.candidate(
                nodeKey: node, index: UInt32(index), plan: plans.current)
            guard taken[candidate] == nil, candidate != reserved else { continue }
            guard mesh.guests.book.ipv4s.contains(candidate) else { return (index, candidate) }
            if lastResort == nil { lastResort = (index, candidate) }
        }
        return lastResort
    }

    /// Claims an address anew.
    mutating func renewAddress(_ mesh: MeshView, _ context: inout StepContext) {
        let former = address.ipv4
        address.ipv4 = nil
        address.provenAt = nil
        address.isSettled = false
        claimAddress(mesh, &context)
        guard address.ipv4 != former else { return }
        if let ipv4 = address.ipv4 {
            context.log(.notice, "this machine's address is \(ipv4)")
        }
        if mesh.members.values.contains(where: \.isConnected) {
            beginAddressTrial(at: context.now.boot)
        }
        context.act(.addressesChanged(ipv4: address.ipv4, ipv6: certificate.ipv6))
        context.emit(.machinesChanged)
    }

    /// Takes an address once nothing is in the way any more, and gives it up to a network that came.
    mutating func reconsiderAddress(_ mesh: MeshView, _ context: inout StepContext) {
        let isDue = address.ipv4.map { !isUsable($0) } ?? plans.conflicts.isEmpty
        if isDue { renewAddress(mesh, &context) }
    }

    /// Takes the next free candidate in the place of an address that is another member's.
    private mutating func leaveAddress(_ mesh: MeshView, _ context: inout StepContext) {
        guard let own = address.ipv4, fixedIPv4 == nil else { return }
        context.log(.notice, "address \(own) belongs to another node; choosing a new one")
        address.priority = .requested
        address.candidate += 1
        renewAddress(mesh, &context)
    }

    /// Somebody else is there to resolve the claim with.
    mutating func beginAddressTrial(at now: BootInstant) {
        address.provenAt = address.provenAt ?? now + Records.addressTrial
    }

    /// Whoever came with an address that another member still claims after the trial is the newcomer:
    /// the other one has had it for longer.
    mutating func endAddressTrial(_ mesh: MeshView, _ context: inout StepContext) {
        guard !address.isSettled, let provenAt = address.provenAt, provenAt <= context.now.boot
        else { return }
        address.isSettled = true
        guard addressRival(in: mesh.members) != nil, let ipv4 = address.ipv4,
            !mesh.cluster.coordinator.lists(node, at: ipv4)
        else { return }
        leaveAddress(mesh, &context)
    }

    /// Another member that claims this machine's address, and both have had it for long: they resolved
    /// the claims apart.
    func addressRival(in members: [NodeID: Member]) -> NodeID? {
        guard let ipv4 = address.ipv4 else { return nil }
        return members.filter { $0.value.isPresent && $0.value.record?.ipv4 == ipv4 }.keys.min()
    }

    // MARK: - What rests on it

    /// It grows until the datastore's data is moved away, also while a datastore that was just found on
    /// the disk is looked at.
    mutating func raiseClaimPriority(_ cluster: Cluster, _ context: inout StepContext) {
        let view = cluster.coordinator.view
        let present: ClaimPriority =
            view.role != nil ? .used : view.isAddressFixed ? .promised : .requested
        guard present > address.priority else { return }
        address.priority = present
        publishRecord(&context)
    }

    /// Nothing rests on the address any more.
    mutating func weakenClaim(_ context: inout StepContext) {
        address.priority = .requested
        publishRecord(&context)
    }
}
