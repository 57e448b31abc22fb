import ClusterModel
import MeshBase

/// What must work at the moment. It follows from the deployment and its events, and never reads a
/// node.
struct DeploymentModel {
    enum Target: Hashable {
        case machine(Int)
        case subnet, branch, internet, guest
    }

    /// The deployment with the operator's changes so far.
    var deployment: Deployment
    /// The machines that have not started yet, or have left the mesh.
    var absent: Set<Int>
    /// The machines that left the datastore but not the mesh.
    var retired: Set<Int> = []
    /// The machines that the current fault affects.
    var victims: Set<Int> = []
    var cuts: Set<SiteLink> = []
    var guestHost: Int?
    /// The machines of the cluster that were revoked.
    var exposed: Set<NodeID> = []
    /// The revoked and withdrawn machines.
    var revoked: Set<NodeID> = []
    /// Whether a mistake or a loss has occurred that the nodes need not repair by themselves.
    var mayNeedOperator: Bool
    /// The number of servers that the operator has set.
    var scaledServers: Int?
    /// The exit node of each machine that uses one.
    var exits: [Int: Int] = [:]
    /// The role with which the access policy lists each identity.
    var listedRoles: [NodeID: RolePreference] = [:]

    init(_ deployment: Deployment) {
        self.deployment = deployment
        absent = Set(deployment.machines.filter { $0.has(.late) }.map(\.index))
        mayNeedOperator = !deployment.startsUnattended
        for machine in deployment.machines where machine.has(.usesExit) {
            exits[machine.index] = deployment.exitNode?.index
        }
    }

    var present: [Deployment.Machine] { deployment.machines.filter { !absent.contains($0.index) } }

    var clusterMachines: [Deployment.Machine] {
        present.filter { deployment.isInCluster($0) && !retired.contains($0.index) }
    }

    /// Whether every pair of machines shares a LAN, a hub or the public DHT.
    var isConnected: Bool {
        let present = present
        guard Set(present.map(\.site)).count > 1, !deployment.options.contains(.publicDHT) else {
            return true
        }
        return present.contains {
            $0.has(.hub) && ($0.relays || present.count == 2 && present.allSatisfy(hasUDP))
        }
    }

    /// Records a change that may cost the deployment a hub.
    mutating func set(_ trait: Deployment.Trait, to isSet: Bool, on index: Int) {
        guard let machine = deployment.machine(index) else { return }
        if machine.has(.hub) { mayNeedOperator = true }
        deployment.change(machine) {
            $0.traits = isSet ? $0.traits.union([trait]) : $0.traits.subtracting([trait])
        }
    }

    /// The destinations other than machines that a machine is configured to use.
    func gateways(of machine: Deployment.Machine) -> [Target] {
        var targets: [Target] = exits[machine.index] == nil ? [] : [.internet]
        guard machine.has(.acceptsRoutes) || machine.has(.branchRouter) else { return targets }
        if !machine.has(.subnetRouter) { targets.append(.subnet) }
        if !machine.has(.branchRouter) { targets.append(.branch) }
        return targets
    }

    /// Whether the access policy allows a ping.
    func allows(_ source: Deployment.Machine, to target: Target) -> Bool {
        guard let access = deployment.access else { return true }
        let group = source.index % AccessMatrix.groups
        return switch target {
        case .machine(let index):
            access.allows(group: group, to: index % AccessMatrix.groups)
                || deployment.isInCluster(source)
                    && deployment.machine(index).map(deployment.isInCluster) == true
        case .subnet, .branch: access.allows(group: group, to: AccessMatrix.subnet)
        case .internet: access.allows(group: group, to: AccessMatrix.internet)
        case .guest: false
        }
    }

    /// Whether pings must get replies.
    func reaches(_ source: Deployment.Machine, _ target: Target) -> Bool {
        let exit = exits[source.index]
        return allows(source, to: target)
            && deployment.machines.contains { machine in
                let serves =
                    switch target {
                    case .machine(let index): machine.index == index
                    case .subnet: machine.has(.subnetRouter)
                    case .branch: machine.has(.branchRouter)
                    case .internet: machine.index == exit
                    case .guest: machine.index == guestHost
                    }
                return serves && canCommunicate(source, machine)
            }
    }

    /// Other relays may connect more pairs, but only a LAN, a common hub and the DHT always work.
    func canCommunicate(_ first: Deployment.Machine, _ second: Deployment.Machine) -> Bool {
        guard isWorking(first), isWorking(second) else { return false }
        return first.site == second.site
            || deployment.options.contains(.publicDHT) && canMeet(first.site, second.site)
            || deployment.machines.contains {
                $0.has(.hub) && isWorking($0) && areLinked($0.site, first.site)
                    && areLinked($0.site, second.site)
                    && ($0.relays
                        || [first.index, second.index].contains($0.index) && hasUDP(first)
                            && hasUDP(second))
            }
    }

    private func canMeet(_ first: Int, _ second: Int) -> Bool {
        guard deployment.sites[first].hasRandomPorts, deployment.sites[second].hasRandomPorts else {
            return areLinked(first, second)
        }
        return deployment.machines.contains {
            deployment.relaysWithoutHub($0) && isWorking($0) && areLinked($0.site, first)
                && areLinked($0.site, second)
        }
    }

    /// Only a relay accepts TCP connections.
    private func hasUDP(_ machine: Deployment.Machine) -> Bool {
        !deployment.sites[machine.site].blocksUDP
    }

    func isWorking(_ machine: Deployment.Machine) -> Bool {
        !absent.contains(machine.index) && !victims.contains(machine.index)
    }

    private func areLinked(_ first: Int, _ second: Int) -> Bool {
        !cuts.contains(SiteLink(source: first, destination: second))
            && !cuts.contains(SiteLink(source: second, destination: first))
    }
}
