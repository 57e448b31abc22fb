import Bootstrap
import ClusterModel

/// The deployments that can exist. Generating and shrinking both propose changes, and keep only
/// those that satisfy these rules. A rule excludes only what is physically impossible, what the
/// command line rejects, or what is outside the bootstrap's fault model.
extension Deployment {
    var isValid: Bool {
        machines.contains(where: \.mayBeFirst) && canMeet && isTokenValid && !mayBootstrapTwice
            && hasEnoughAddresses && events.count(where: \.kind.removesFromMesh) < machines.count
            && sites.allSatisfy(isValid) && machines.allSatisfy(isValid)
            && events.indices.allSatisfy(isEventValid)
    }

    /// Without a machine that every site can reach, two NATs may leave no path.
    private var canMeet: Bool {
        if options.contains(.publicDHT) {
            // The DHT needs UDP and the right hour, and two NATs with random ports need a relay.
            return !options.contains(.wrongClocks) && !usedSites.contains { sites[$0].blocksUDP }
                && (!needsRelayWithoutHub || machines.contains(where: isLastingRelay))
        }
        return machines.contains { machine in
            mayBeHub(machine)
                && !events.contains { $0.kind.removesFromMesh && $0.machine == machine.index }
        }
    }

    private func isLastingRelay(_ machine: Machine) -> Bool {
        relaysWithoutHub(machine) && machine.mayBeFirst
            && !events.contains {
                $0.machine == machine.index
                    && ($0.kind.removesFromMesh || $0.kind == .setRelay || $0.kind == .setMetered)
            }
    }

    private var isTokenValid: Bool {
        switch token {
        case .meshOnly: true
        case .threeNodes: machines.contains(where: isInCluster)
        case .counted, .namedVoters, .founder, .manualInit: !voters.isEmpty
        case .edgevpn, .kairos:
            !voters.isEmpty && access == nil && !machines.contains { $0.has(.invited) }
        }
    }

    /// Groups that each have a quorum and have never been in contact may each bootstrap.
    private var mayBootstrapTwice: Bool {
        guard let policy,
            hasBootFaults || options.contains(.publicDHT)
                || usedSites.count > 1 && !options.contains(.noMulticast)
        else { return false }
        let (masters, others) = (
            voters.filter { $0.role == .server }, voters.filter { $0.has(.otherPolicy) }
        )
        let usesWitnesses =
            token.isDerived && !masters.isEmpty && machines.contains { $0.role == .agent }
        return voters.count > policy.voterLimit || others.count > 1
            || usesWitnesses
                && (masters.count > policy.servers || !others.isEmpty
                    || voters.count - policy.serverQuorum >= policy.quorum)
    }

    private var hasClusterBeforeLateMachines: Bool {
        token != .meshOnly && startsUnattended && !options.contains(.diskLoss)
    }

    /// The small range has 13 addresses, and a guest needs one.
    private var hasEnoughAddresses: Bool {
        !options.contains(.smallAddressRange) || machines.count <= 12
    }

    private func isValid(_ site: Site) -> Bool {
        site.features.allSatisfy { feature in
            switch feature {
            case .ipv6: true
            case .portMapping, .carrierNAT: site.translatesAddresses
            case .portBlock: site.translatesAddresses && !site.hasRandomPorts
            }
        }
    }

    private func isValid(_ machine: Machine) -> Bool {
        if machine.has(.hub), !mayBeHub(machine) { return false }
        if machine.has(.added), !machine.has(.late) || !hasClusterBeforeLateMachines {
            return false
        }
        if machine.has(.ephemeral), isInCluster(machine) { return false }
        if machine.has(.growthToken), token == .meshOnly || machine.has(.invited) { return false }
        if machine.has(.otherPolicy), !token.isDerived || machine.has(.growthToken) { return false }
        if machine.has(.usesExit), machine.has(.exitNode) { return false }
        return machine.pings.map { $0 != machine.index && self.machine($0) != nil } ?? true
    }

    private func isEventValid(at position: Int) -> Bool {
        let (event, earlier) = (events[position], events[..<position])
        guard let target = machine(event.machine),
            !earlier.contains(where: { $0.kind.removesFromMesh && $0.machine == target.index }),
            !token.isDerived || !event.kind.needsAdminKey
        else { return false }
        let nat = sites[target.site].nat
        return switch event.kind {
        case .powerCut, .restart, .slowCPU, .sitePowerCut, .accessApply, .revoke, .withdraw,
            .forget, .setHostname, .setAddress, .reinstall, .destroy, .setMetered, .setRelay,
            .hostileRoute, .readOnlyDisk, .damagedFiles, .history:
            true
        case .newAddress: nat != .firewall
        case .isolation: usedSites.count > 1
        case .natForgets: usedSites.count > 1 && nat != nil
        case .secondUplink: usedSites.count > 1 && nat != nil && nat != .firewall
        case .cut, .oneWayCut:
            event.argument.flatMap(machine).map { $0.site != target.site } ?? false
        case .copyHostname: target.index != firstMachine
        case .addGuest: !target.has(.ephemeral) && !earlier.contains { $0.kind == .addGuest }
        case .clusterLeave, .clusterRejoin, .clusterRemove, .dropClusterOption: isInCluster(target)
        case .abandonedDrill, .serversReturn: isInCluster(target) && target.mayServe
        case .clusterRestore, .clusterUpgrade, .clusterMove, .rotateServerToken, .reinstallServers,
            .reinstallInTurn, .failingDisk, .clusterScale, .diskImages, .damagedData,
            .forgetInOutage:
            token != .meshOnly
        }
    }
}
