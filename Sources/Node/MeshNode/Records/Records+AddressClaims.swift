import Ledger
import MeshBase
import NetAddress

/// This machine's mesh IPv4 address and the state of its claim.
struct OwnAddress: Sendable {
    /// `nil` while no candidate is free or a local network conflicts with the address range.
    var ipv4: IPAddress?
    /// Whether the initial address selection has run.
    var isChosen = false
    /// The index of `ipv4` among this machine's candidates.
    var candidate = 0
    var priority = ClaimPriority.requested
    /// When the claim starts to outrank new ones; `nil` until this node has met a peer.
    var provenAt: BootInstant?
    /// Whether the probation period of `ipv4` is over.
    var isSettled = false
    /// Until this time, an address that was chosen without knowing any member yields to other claims.
    var guessedUntil: BootInstant = .zero
    /// The members whose records were known when the address was last replaced.
    var checkedMembers: Set<NodeID> = []
    /// The machines in the ledger when it first matched a peer's; `nil` until then.
    var earlierMachines: Set<NodeID>?

    /// Whether a guess yields to this member. A claim that appears later, from a node that is never
    /// online, is false.
    func respects(_ member: Member) -> Bool {
        let isEarlier = earlierMachines?.contains(member.certificate.nodeID) ?? true
        return member.isPresent || isEarlier && member.facts.hasEstablishedHostname
    }
}

/// The IPv4 address of a member, after all claims on it are resolved.
package struct AssignedAddress: Hashable, Sendable {
    package let ipv4: IPAddress
    /// When the claim starts to outrank new ones.
    var provenAt: BootInstant
}

/// Ranks competing claims on an IPv4 address, strongest criterion first. The claimant's own
/// statement ranks last because it cannot be verified.
private struct ClaimRank: Comparable {
    /// The datastore lists the claimant as a member at this address, which cannot change there.
    var isListed = false
    /// The claimant is present. A new machine yields an offline one's address by itself, so this
    /// decides only for an address that an operator has configured.
    var isPresent = false
    /// The claimant had the address before the others claimed it.
    var isProven = false
    /// The claimant reports that it asked to join a datastore with the address, or already uses it.
    var isPromised = false

    static func < (first: ClaimRank, second: ClaimRank) -> Bool {
        first.weight < second.weight
    }

    private var weight: Int {
        (isListed ? 8 : 0) + (isPresent ? 4 : 0) + (isProven ? 2 : 0) + (isPromised ? 1 : 0)
    }
}

/// Claims IPv4 addresses and resolves conflicts.
extension Records {
    /// The probation period of a claim. Machines that start together or are briefly partitioned
    /// resolve conflicts within it. A machine that holds an address longer keeps it.
    static let addressProbation = Duration.seconds(120)
    /// The address range counts as full if this many candidates are taken.
    private static let candidateLimit = 4_096

    /// Returns the owner of each claimed address: the lowest hash among the highest-ranked claims.
    private func addressOwners(
        _ mesh: RecordInputs, at now: BootInstant
    ) -> [IPAddress: NodeID] {
        let shared = mesh.cluster.serviceAddress(in: plans.current)
        var claims: [IPAddress: [NodeID]] = [:]
        for (member, facts) in mesh.members {
            // Addresses outside the range are not routable from here.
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
        of claimant: NodeID, at claimed: IPAddress, _ mesh: RecordInputs, now: BootInstant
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

    /// Assigns each address to one claimant, and picks a new address if this node lost its own.
    ///
    /// - Returns: the members whose address changes.
    mutating func resolveClaims(_ mesh: RecordInputs, _ context: inout StepContext)
        -> [(member: NodeID, address: AssignedAddress?)]
    {
        let now = context.now.boot
        let owners = addressOwners(mesh, at: now)
        var claims = mesh.members.compactMapValues { $0.record?.ipv4 }
        claims[node] = address.ipv4
        let contested = Set(claims.filter { owners[$1] != nil && owners[$1] != $0 }.values)
        contestedClaims = claims.filter { contested.contains($1) }
        var changes: [(member: NodeID, address: AssignedAddress?)] = []
        for member in mesh.members.keys.sorted() {
            let claimed = mesh.members[member]?.record?.ipv4
            let assigned = claimed.flatMap { owners[$0] == member ? $0 : nil }
            guard mesh.members[member]?.address?.ipv4 != assigned else { continue }
            let provenAt = now + Records.addressProbation
            changes.append((member, assigned.map { AssignedAddress(ipv4: $0, provenAt: provenAt) }))
        }
        if let ipv4 = address.ipv4 {
            if owners[ipv4] != node || isWrongGuess(mesh, at: now) { yieldAddress(mesh, &context) }
        } else if lacksFreeAddress, freeCandidate(of: node, from: 0, mesh, at: now) != nil {
            renewAddress(mesh, &context)
        }
        return changes
    }

    /// Members that have just joined cannot tell which claim is older, so a guess yields by itself. Its
    /// replacement is a guess too, because the records arrive one by one. It yields to each member only
    /// once, or two new machines could keep moving together.
    private func isWrongGuess(_ mesh: RecordInputs, at now: BootInstant) -> Bool {
        guard now < address.guessedUntil, let ipv4 = address.ipv4 else { return false }
        return mesh.members.contains { id, member in
            guard let record = member.record, record.ipv4 == ipv4, address.respects(member),
                !address.checkedMembers.contains(id)
            else { return false }
            return address.priority == .requested || address.priority < record.priority
        }
    }

    // MARK: - This machine's address

    /// Keeps the address from the previous run, or claims a new one.
    mutating func chooseAddress(isNew: Bool, _ mesh: RecordInputs, _ context: inout StepContext) {
        address.isChosen = true
        let former: (ipv4: IPAddress?, priority: ClaimPriority)? =
            storedRecord.map { ($0.ipv4, $0.priority) } ?? clusterAddress.map { ($0, .used) }
        address.priority = hasClusterData ? .used : min(former?.priority ?? .requested, .promised)
        // The datastore's certificates and member list contain the address.
        let isPinned = hasClusterData && former?.priority == .used && former?.ipv4 != fixedIPv4
        guard let kept = former?.ipv4, fixedIPv4 == nil || fixedIPv4 == kept || isPinned,
            isUsable(kept, isKnownToPeers: !mesh.members.isEmpty)
        else {
            if mesh.members.isEmpty {
                address.guessedUntil = context.now.boot + Records.addressProbation
            }
            return claimAddress(mesh, &context)
        }
        address.ipv4 = kept
        // A node that is new or knew no members has not checked its claim for conflicts.
        if fixedIPv4 != kept, !mesh.members.isEmpty, !isNew || hasClusterData {
            address.provenAt = context.now.boot
            address.isSettled = true
        }
        publishRecord(&context)
    }

    /// A datastore's address cannot change. Any other address that peers know is kept too, because
    /// a DHCP server could otherwise take it away by announcing a conflict.
    private func isUsable(_ ipv4: IPAddress, isKnownToPeers: Bool = false) -> Bool {
        let conflicts = plans.conflicts.filter { !isKnownToPeers || $0.source == .anotherMesh }
        return plans.current.contains(ipv4) && (conflicts.isEmpty || address.priority > .requested)
    }

    /// Claims the static address, or else the first unclaimed candidate. Claims nothing while a
    /// local network conflicts with the address range.
    private mutating func claimAddress(_ mesh: RecordInputs, _ context: inout StepContext) {
        if let fixedIPv4 {
            address.ipv4 = isUsable(fixedIPv4) ? fixedIPv4 : nil
        } else {
            address.ipv4 =
                plans.conflicts.isEmpty ? nextCandidate(mesh, at: context.now.boot) : nil
        }
        if address.ipv4 == nil, let problem = addressProblem(mesh) {
            context.log(.warning, problem.message)
        }
        publishRecord(&context)
    }

    /// Returns this node's first unclaimed candidate, starting at the current one.
    private mutating func nextCandidate(_ mesh: RecordInputs, at now: BootInstant) -> IPAddress? {
        let found = freeCandidate(of: node, from: address.candidate, mesh, at: now)
        address.candidate = found?.index ?? 0
        return found?.address
    }

    /// Whether this machine has no address because the range is full.
    var lacksFreeAddress: Bool {
        address.isChosen && address.ipv4 == nil && fixedIPv4 == nil && plans.conflicts.isEmpty
    }

    /// Returns the first candidate of a guest or a machine that no other one has.
    func freeAddress(for key: NodeID, _ mesh: RecordInputs, at now: BootInstant) -> IPAddress? {
        let found = freeCandidate(of: key, from: 0, mesh, at: now)?.address
        return found.flatMap { mesh.yieldingAddresses.contains($0) ? nil : $0 }
    }

    /// Returns the first candidate that no machine claims. Falls back to a guest's address if no
    /// other is left, because guests must not lock a machine out.
    private func freeCandidate(
        of node: NodeID, from first: Int, _ mesh: RecordInputs, at now: BootInstant
    ) -> (index: Int, address: IPAddress)? {
        let taken = addressOwners(mesh, at: now)
        let reserved = Cluster.serviceAddress(in: plans.current)
        let yielding = mesh.yieldingAddresses
        var lastResort: (index: Int, address: IPAddress)?
        for index in first..<max(first, Records.candidateLimit) {
            let candidate = AddressCandidates.candidate(
                nodeKey: node, index: UInt32(index), plan: plans.current)
            guard taken[candidate] == nil, candidate != reserved else { continue }
            guard yielding.contains(candidate) else { return (index, candidate) }
            if lastResort == nil { lastResort = (index, candidate) }
        }
        return lastResort
    }

    /// Releases the current address and claims one again.
    mutating func renewAddress(_ mesh: RecordInputs, _ context: inout StepContext) {
        let former = address.ipv4
        address.ipv4 = nil
        address.provenAt = nil
        address.isSettled = false
        address.checkedMembers = Set(mesh.members.filter { $1.record != nil }.keys)
        claimAddress(mesh, &context)
        guard address.ipv4 != former else { return }
        if let ipv4 = address.ipv4 {
            context.log(.notice, "this machine's address is \(ipv4)")
        }
        if mesh.members.values.contains(where: \.isConnected) {
            beginAddressProbation(at: context.now.boot)
        }
        context.act(.addressesChanged(ipv4: address.ipv4, ipv6: ipv6))
    }

    /// Claims an address when a network conflict clears, and releases an unused one when one appears.
    mutating func reconsiderAddress(_ mesh: RecordInputs, _ context: inout StepContext) {
        let isDue =
            address.ipv4.map { !isUsable($0, isKnownToPeers: !mesh.members.isEmpty) }
            ?? plans.conflicts.isEmpty
        if isDue { renewAddress(mesh, &context) }
    }

    /// Moves to the next free candidate after losing the address to another member.
    private mutating func yieldAddress(_ mesh: RecordInputs, _ context: inout StepContext) {
        guard let own = address.ipv4, fixedIPv4 == nil else { return }
        context.log(.notice, "address \(own) belongs to another node; choosing a new one")
        address.priority = .requested
        address.candidate += 1
        renewAddress(mesh, &context)
    }

    /// Starts the probation period, now that there is a peer to detect conflicts with.
    mutating func beginAddressProbation(at now: BootInstant) {
        address.provenAt = address.provenAt ?? now + Records.addressProbation
    }

    /// Ends the probation period. If another member still claims the address, that member has held
    /// it longer, so this node moves.
    mutating func endAddressProbation(_ mesh: RecordInputs, _ context: inout StepContext) {
        // A restart also ends the probation, so two machines may both consider a claim settled.
        if mesh.cluster.coordinator.isAddressRejected, conflictingClaimant(in: mesh.members) != nil
        {
            return yieldAddress(mesh, &context)
        }
        guard !address.isSettled, let provenAt = address.provenAt, provenAt <= context.now.boot
        else { return }
        address.isSettled = true
        guard let ipv4 = address.ipv4, !mesh.cluster.coordinator.lists(node, at: ipv4) else {
            return
        }
        let isClaimed = mesh.members.values.contains {
            $0.record?.ipv4 == ipv4 && address.respects($0)
                && ($0.isPresent || address.priority == .requested)
        }
        guard isClaimed else { return }
        yieldAddress(mesh, &context)
    }

    /// Returns a present member that also claims this machine's address, as happens when both
    /// claims passed probation on opposite sides of a partition.
    func conflictingClaimant(in members: [NodeID: Member]) -> NodeID? {
        address.ipv4.flatMap { claimant(of: $0, in: members) }
    }

    func claimant(of ipv4: IPAddress, in members: [NodeID: Member]) -> NodeID? {
        members.filter { $0.value.isPresent && $0.value.record?.ipv4 == ipv4 }.keys.min()
    }

    // MARK: - Claim priority

    /// Withholds a new claim that another member contests. A server that has just started cannot tell
    /// which claim is older, and the datastore's list would then decide for the newer one. A member's
    /// record can arrive before its liveness is known, so such a member counts too.
    func addressForDatastore(among members: [NodeID: Member]) -> IPAddress? {
        guard mayYieldAddress, let ipv4 = address.ipv4 else { return address.ipv4 }
        let isContested = members.values.contains {
            $0.record?.ipv4 == ipv4 && ($0.isPresent || $0.state == .unknown)
        }
        return isContested ? nil : ipv4
    }

    var mayYieldAddress: Bool {
        address.priority == .requested && !address.isSettled && fixedIPv4 == nil
    }

    /// Raises the priority to match the datastore's state. It never drops until the data is moved
    /// to a backup, not even while a datastore found on disk is being inspected.
    mutating func raiseClaimPriority(_ cluster: Cluster, _ context: inout StepContext) {
        let view = cluster.coordinator.view
        let present: ClaimPriority =
            view.role != nil ? .used : view.isAddressFixed ? .promised : .requested
        guard present > address.priority else { return }
        address.priority = present
        publishRecord(&context)
    }

    /// Resets the priority because nothing depends on the address anymore, and makes the changes of
    /// address that the datastore has prevented.
    mutating func resetClaimPriority(_ mesh: RecordInputs, _ context: inout StepContext) {
        address.priority = .requested
        if let fixedIPv4, fixedIPv4 != address.ipv4,
            claimant(of: fixedIPv4, in: mesh.members) == nil
        {
            renewAddress(mesh, &context)
        }
        if conflictingClaimant(in: mesh.members) != nil { yieldAddress(mesh, &context) }
        publishRecord(&context)
    }
}
