import Bootstrap
import ClusterModel
import MeshBase
import NetAddress

/// Selects the mesh's IPv4 address range: the token's, or a fallback if that conflicts with a
/// cluster machine's networks.
///
/// 1. Each cluster machine publishes the ranges that it cannot use in its ``MachineFacts``.
/// 2. The owner of the bootstrap claim selects a range, publishes it, and moves to it before it
///    starts the datastore. A generation has only one owner, so this needs no agreement.
/// 3. The READY certificate makes the choice permanent, in its ``BootstrapFacts``.
extension Records {
    /// Returns the index of the range that the bootstrap selected, or `nil` if there is none yet.
    private func agreedRange(_ mesh: RecordInputs) -> Int? {
        let bootstrapping = mesh.cluster.bootstrapping
        let index: Int?
        if bootstrapping.readyCAHash != nil {
            index = BootstrapFacts(certified: bootstrapping.readyFacts).addressPlan ?? 0
        } else if let appointment = bootstrapping.appointment, appointment.duty == .rebuild {
            // Kubeconfigs and Services have addresses of the backup's range.
            index = BootstrapFacts(certified: appointment.facts).addressPlan ?? 0
        } else {
            let choice = bootstrapping.owner.flatMap { owner in
                (owner == node ? facts : mesh.members[owner]?.facts)?.addressPlan
            }
            index = choice?.generation == bootstrapping.generation ? choice?.index : nil
        }
        return index.flatMap { plans.candidates.indices.contains($0) ? $0 : nil }
    }

    /// Restores the address range of the previous run.
    mutating func restoreAddressRange(_ mesh: RecordInputs) {
        let former = ledger.entry(bucket: MachineFacts.bucket, key: MachineFacts.key, owner: node)
        if let former, !former.isTombstone {
            facts.addressPlan = MachineFacts(decoding: former.value).addressPlan
        }
        if let agreed = agreedRange(mesh) { plans.index = agreed }
    }

    /// Selects the address range if this node owns the claim, and otherwise follows the selection.
    ///
    /// - Returns: ``isAddressable``, if it has changed.
    mutating func updateAddressRange(_ mesh: RecordInputs, _ context: inout StepContext) -> Bool? {
        // There is no address to move yet.
        guard address.isChosen else { return nil }
        if mesh.cluster.bootstrapping.readyCAHash == nil, mesh.cluster.runsDatastore {
            publishRangeFacts(mesh, &context)
        }
        // An address that a datastore depends on must not change.
        if let agreed = agreedRange(mesh), agreed != plans.index, address.priority == .requested {
            plans.index = agreed
            context.log(.notice, "the mesh's IPv4 address range changed to \(plans.current)")
            renewAddress(mesh, &context)
        }
        let isPossible = address.ipv4 != nil || suitableRange(mesh, at: context.now) != nil
        guard isPossible != isAddressable else { return nil }
        isAddressable = isPossible
        return isPossible
    }

    private var unusablePlans: UInt8 { plans.unusable(fixed: fixedIPv4) }

    /// Publishes the ranges that this machine cannot use and, if it owns the claim, its selection.
    private mutating func publishRangeFacts(_ mesh: RecordInputs, _ context: inout StepContext) {
        let bootstrapping = mesh.cluster.bootstrapping
        var present = facts
        present.unusablePlans = unusablePlans
        if bootstrapping.owner == node, address.priority == .requested {
            present.addressPlan = AddressRangeChoice(
                generation: bootstrapping.generation,
                index: suitableRange(mesh, at: context.now) ?? plans.index)
        }
        publish(present, &context)
    }

    /// Returns a range that suits every present machine, or `nil` if this machine can use none.
    private func suitableRange(_ mesh: RecordInputs, at now: Now) -> Int? {
        let others = mesh.members.values.filter(\.isPresent).reduce(UInt8(0)) {
            $0 | $1.facts.unusablePlans
        }
        return plans.choice(
            own: unusablePlans, others: others,
            canMove: mesh.members.areFactsComplete(at: now.boot))
    }

    /// Describes why this machine has no IPv4 address or cannot reach members, and how to fix it.
    func addressProblem(_ mesh: RecordInputs) -> Diagnostic? {
        guard lacksFreeAddress else { return rangeConflict(mesh) }
        return Diagnostic(
            .addressRange, .problem,
            "no IPv4 address in the mesh: the address range \(plans.current) is full",
            remedy: fullRangeRemedy(mesh))
    }

    /// A server keeps its address until another server has removed it from the datastore.
    private func fullRangeRemedy(_ mesh: RecordInputs) -> Remedy {
        let coordinator = mesh.cluster.coordinator
        let hasServer = coordinator.readyServers.contains { mesh.members[$0]?.isPresent == true }
        let absent = mesh.members.filter { !$1.isPresent }.compactMapValues(\.ipv4)
        let removable = absent.filter { hasServer || !coordinator.lists($0.key, at: $0.value) }
        guard !removable.isEmpty || absent.isEmpty else {
            return Remedy(.manual("repair the cluster, whose lost servers still have addresses"))
        }
        let retired = removable.keys.min()
        let machine = Remedy.Machine(
            retired, name: retired.flatMap { hostnames(among: mesh.members)[$0] } ?? "NAME")
        return Remedy(
            .run(.forget(machine), on: .admin),
            "if \(retired == nil ? "a machine" : machine.name) is retired")
    }

    private func rangeConflict(_ mesh: RecordInputs) -> Diagnostic? {
        guard let network = plans.conflicts.first else {
            guard address.ipv4 == nil, let fixed = fixedIPv4 else { return nil }
            let change = freeAddress(for: node, mesh, at: .zero).map {
                Remedy(.run(.set(.address("\($0)")), on: .thisMachine))
            }
            return Diagnostic(
                .addressRange, .problem,
                "no IPv4 address in the mesh: \(fixed) is outside the mesh's address range "
                    + "\(plans.current)",
                remedy: (change ?? Remedy()).or(.manual("remove the address option"))
                    .then(.restartNode()))
        }
        let conflict =
            "this machine's route \(network) overlaps the mesh's address range \(plans.current)"
        guard address.ipv4 == nil else {
            return Diagnostic(
                .addressRange, .note,
                "\(conflict); the addresses of members stay in the tunnel, and other hosts there "
                    + "are reachable only if their subnet is attached or listed in trusted-network")
        }
        let remedy = Remedy(.shell(removal(of: network)), "if you can remove that route")
            .then(.manual("remove it from any network configuration that would restore it"))
            .or(.manual("renumber that network"))
        return Diagnostic(
            .addressRange, .problem, "no IPv4 address in the mesh: \(conflict)",
            remedy: remedy.or(rangeChange(mesh)))
    }

    /// Returns the command that removes the route. Removing a local address also removes its route.
    private func removal(of network: OutsideNetwork) -> String {
        let device = network.interface.isEmpty ? "" : " dev \(network.interface)"
        let own = plans.conflicts.first {
            $0.block.length == 32 && $0.interface == network.interface && $0.source == .host
                && network.block.covers($0.block)
        }
        return own.map { "ip address flush\(device) to \($0.block)" }
            ?? "ip route delete \(network.block)\(device)"
    }

    /// How the mesh can get another range. That is impossible once it has a cluster.
    private func rangeChange(_ mesh: RecordInputs) -> Remedy {
        guard mesh.cluster.bootstrapping.readyCAHash == nil else { return Remedy() }
        // Non-cluster machines do not affect the range, since they may move to another network.
        guard mesh.cluster.runsDatastore else {
            let nodes = token.policy.flatMap { token.soleFounder == nil ? $0.voterLimit : nil }
            let command = token.creationCommand(nodes: nodes, keepsRange: false)
            return Remedy(.manual("create a new mesh by running `\(command)` on this machine"))
        }
        return Remedy(
            .manual("start the other machines, so that the founder can select another range"))
    }
}

/// The address range that the owner of the bootstrap claim selected.
package struct AddressRangeChoice: Hashable, Sendable {
    package var generation: UInt32
    /// An index into ``MeshAddressRanges/candidates``.
    package var index: Int
}

extension MachineFacts {
    /// One bit for each of ``MeshAddressRanges/candidates`` that the machine cannot use.
    package var unusablePlans: UInt8 {
        get { self[.unusablePlans]?.first ?? 0 }
        set { self[.unusablePlans] = newValue == 0 ? nil : [newValue] }
    }

    package var addressPlan: AddressRangeChoice? {
        get {
            var reader = ByteReader(self[.addressPlan] ?? [])
            guard let generation = try? reader.readUInt32(), let index = try? reader.readByte()
            else { return nil }
            return AddressRangeChoice(generation: generation, index: Int(index))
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
