import ClusterPlan
import Consensus
import MeshBase
import NetAddress

/// Which IPv4 plan the mesh uses: the token's or, where that is in use at a machine that has a part in
/// the cluster, another one.
///
/// 1. Every such machine says which plans it cannot use, in its ``MachineFacts``.
/// 2. Who has the claim to found chooses, says which, and takes its address there before it starts
///    the datastore. There is one such machine in a generation, so nobody has to agree.
/// 3. READY certifies the choice for ever, in its ``GenesisFacts``.
///
/// Earlier releases know the token's plan alone, so nothing moves while one of them is here.
extension Records {
    /// What the founding says about the plan; `nil` while it says nothing.
    private func agreedPlan(_ mesh: MeshView) -> Int? {
        let founding = mesh.cluster.founding
        let index: Int?
        if founding.readyAuthority != nil {
            index = GenesisFacts(certified: founding.readyFacts).addressPlan ?? 0
        } else {
            let choice = founding.owner.flatMap { owner in
                (owner == node ? facts : mesh.members[owner]?.facts)?.addressPlan
            }
            index = choice?.generation == founding.generation ? choice?.index : nil
        }
        return index.flatMap { plans.candidates.indices.contains($0) ? $0 : nil }
    }

    /// Goes on with the plan of an earlier life.
    mutating func restorePlan(_ mesh: MeshView) {
        let former = ledger.entry(bucket: MachineFacts.bucket, key: MachineFacts.key, owner: node)
        if let former, !former.isTombstone {
            facts.addressPlan = MachineFacts(decoding: former.value).addressPlan
        }
        if let agreed = agreedPlan(mesh) { plans.index = agreed }
    }

    /// The machine's routes or addresses changed.
    mutating func outsideNetworksChanged(
        _ networks: [OutsideNetwork], _ context: inout StepContext
    ) {
        guard plans.update(networks) else { return }
        context.emit(.planObstaclesChanged)
    }

    /// Chooses the plan where that is up to this machine, and follows the choice of others.
    mutating func updatePlan(_ mesh: MeshView, _ context: inout StepContext) {
        // Before that there is no address to move.
        guard address.isChosen else { return }
        if mesh.cluster.founding.readyAuthority == nil, mesh.cluster.hasPart {
            publishPlan(mesh, &context)
        }
        // What a datastore was started with stays.
        if let agreed = agreedPlan(mesh), agreed != plans.index, address.priority == .requested {
            plans.index = agreed
            context.log(.notice, "the mesh's IPv4 address range changed to \(plans.current)")
            resolveClaims(mesh, &context)
            renewAddress(mesh, &context)
        }
        let isPossible = address.ipv4 != nil || suitablePlan(mesh, at: context.now) != nil
        guard isPossible != isAddressable else { return }
        isAddressable = isPossible
        context.emit(.addressable(isPossible))
    }

    private var unusablePlans: UInt8 { plans.unusable(fixed: fixedIPv4) }

    /// Says which plans this machine cannot use and, with the claim to found, which one it chose.
    private mutating func publishPlan(_ mesh: MeshView, _ context: inout StepContext) {
        let founding = mesh.cluster.founding
        var present = facts
        present.unusablePlans = unusablePlans
        if founding.owner == node, address.priority == .requested {
            present.addressPlan = AddressPlanChoice(
                generation: founding.generation,
                index: suitablePlan(mesh, at: context.now) ?? plans.index)
        }
        guard present != facts else { return }
        updateFacts(&context) { $0 = present }
    }

    /// The plan that suits every machine that is here; `nil` when this one would have no address.
    private func suitablePlan(_ mesh: MeshView, at now: Now) -> Int? {
        let others = mesh.members.values.filter(\.isPresent).reduce(UInt8(0)) {
            $0 | $1.facts.unusablePlans
        }
        return plans.choice(
            own: unusablePlans, others: others,
            canMove: mesh.members.allUnderstand(.movesAddresses, at: now.boot))
    }

    /// What keeps this machine or members from having an IPv4 address here, and the way out.
    func addressProblem(_ mesh: MeshView) -> String? {
        if lacksFreeAddress {
            return "no IPv4 address in the mesh: the address range \(plans.current) is full; "
                + "free an address with `edgevpn-swift revoke`"
        }
        guard let network = plans.conflicts.first else {
            guard address.ipv4 == nil, let fixed = fixedIPv4 else { return nil }
            return "no IPv4 address in the mesh: \(fixed) is outside the mesh's address range "
                + "\(plans.current); remove --address"
        }
        let conflict =
            "this machine's route \(network) overlaps the mesh's address range \(plans.current)"
        let remedy =
            "remove that route if unused (`\(removal(of: network))`), or renumber that network"
        if address.ipv4 != nil {
            return "some members are unreachable over IPv4: \(conflict); \(remedy)"
        }
        return "no IPv4 address in the mesh: \(conflict); \(remedy)" + otherRemedy(mesh)
    }

    /// An address that this machine has there takes its route along.
    private func removal(of network: OutsideNetwork) -> String {
        let device = network.interface.isEmpty ? "" : " dev \(network.interface)"
        let own = plans.conflicts.first {
            $0.block.length == 32 && $0.interface == network.interface
        }
        return own.map { "ip address flush\(device) to \($0.block)" }
            ?? "ip route delete \(network.block)\(device)"
    }

    private func otherRemedy(_ mesh: MeshView) -> String {
        if mesh.cluster.founding.readyAuthority != nil {
            return " (the mesh has a cluster, so its address range cannot change)"
        }
        // Machines without a part in the cluster adapt: they may be in another network tomorrow.
        guard mesh.cluster.hasPart else {
            return ", or create a new mesh by running `edgevpn-swift token new` on this machine"
        }
        let earlier = mesh.members.filter {
            $0.value.isPresent && $0.value.facts.release < .movesAddresses
        }.keys.sorted()
        if earlier.isEmpty { return ", unless the cluster's founder selects another range" }
        let hostnames = hostnames(among: mesh.members)
        let names = earlier.prefix(4).map { hostnames[$0] ?? $0.short }.joined(separator: ", ")
        return ", or upgrade \(names), so that the mesh can switch to another range"
    }
}

/// What the owner of the claim to found decided about the IPv4 plan.
package struct AddressPlanChoice: Hashable, Sendable {
    package var generation: UInt32
    /// Of ``AddressPlans/candidates``.
    package var index: Int

    package init(generation: UInt32, index: Int) {
        self.generation = generation
        self.index = index
    }
}

extension MachineFacts {
    /// One bit for each of ``AddressPlans/candidates`` that the machine cannot use.
    package var unusablePlans: UInt8 {
        get { self[.unusablePlans]?.first ?? 0 }
        set { self[.unusablePlans] = newValue == 0 ? nil : [newValue] }
    }

    package var addressPlan: AddressPlanChoice? {
        get {
            var reader = ByteReader(self[.addressPlan] ?? [])
            guard let generation = try? reader.readUInt32(), let index = try? reader.readByte()
            else { return nil }
            return AddressPlanChoice(generation: generation, index: Int(index))
        }
        set {
            self[.addressPlan] = newValue.map { choice in
                var writer = ByteWriter(capacity: 5)
                writer.write(choice.generation)
                writer.write(UInt8(clamping: choice.index))
                return writer.bytes
            }
        }
    }
}
