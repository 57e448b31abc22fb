import ClusterModel
import MeshBase
import MeshNode

/// Recoveries that the operator tries out or regrets. Each leaves two histories.
extension DeploymentRun {
    /// The `argument` of ``DeploymentEvent/Kind/abandonedDrill`` and `serversReturn`.
    package struct Drill: OptionSet, Sendable {
        package let rawValue: Int
        package init(rawValue: Int) { self.rawValue = rawValue }

        /// The machine is a server with data, and not a spare.
        package static let onServer: Drill = Drill(rawValue: 1)
        /// That server restores in place, and does not rebuild.
        package static let inPlace: Drill = Drill(rawValue: 2)
        /// The other servers have removed it first.
        package static let retired: Drill = Drill(rawValue: 4)
        /// The machine reboots during the recovery, and every server as the two sides meet.
        package static let withReboots: Drill = Drill(rawValue: 8)

        package static let all: Drill = [.onServer, .inPlace, .retired, .withReboots]
    }

    /// Long enough for a node to find that the servers are gone, or for a new cluster to start.
    private static let outageSeconds: Int = 40

    /// Recovers on a machine without a network, which then boots into the mesh. Does nothing if the
    /// cluster or the mesh needs that machine.
    func abandonDrill(on selection: Int, _ drill: Drill) throws(DeploymentFailure) {
        let index =
            drill.contains(.onServer) && !servers.isEmpty
            ? try commands.server(selectedBy: selection) : selection
        // One of two servers cannot remove the other. It also has no later writes, so it rightly
        // follows a restore in place.
        let neededServers = drill.subtracting(.withReboots) == .onServer ? 2 : 3
        guard commands.backup != nil, mayRebuild(on: index),
            !servers.contains(index) || servers.count >= neededServers,
            model.deployment.machine(index)?.has(.hub) == false
        else { return }
        let others = servers.filter { $0 != index }
        if drill.contains(.onServer) {
            try cutOff(index, isRetired: drill.contains(.retired), by: others)
        } else {
            simulation.split([index])
            reinstall(index)
            traffic.updateSparedFlows()
            simulation.start(simulation.machines[index])
            try advance(seconds: 2)
        }
        simulation.datastores.isDrill = true
        defer { simulation.datastores.isDrill = false }
        if drill.isSuperset(of: [.onServer, .inPlace]) {
            try commands.restoreInPlace(on: index, without: others.map(commands.hostname))
        } else {
            try commands.rebuild(on: index)
        }
        if drill.contains(.withReboots) { simulation.crash(index, downTime: .seconds(2)) }
        try advance(seconds: Self.outageSeconds)
        simulation.shutDown(index)
        if drill.contains(.withReboots) { powerOff(others) }
    }

    /// Recovers while the other servers are off. They then boot with their data.
    func recoverWithoutServers(on index: Int, _ drill: Drill) throws(DeploymentFailure) {
        let isInPlace = drill.contains(.inPlace) && servers.count > 1
        let survivor = isInPlace ? try commands.server(selectedBy: index) : index
        guard
            isInPlace || commands.backup != nil && mayRebuild(on: index) && !servers.contains(index)
        else {
            return
        }
        let lost = servers.filter { $0 != survivor }
        powerOff(lost)
        try advance(seconds: Self.outageSeconds)
        if isInPlace {
            try commands.restoreInPlace(on: survivor, without: lost.map(commands.hostname))
        } else {
            try commands.rebuild(on: survivor)
        }
        if drill.contains(.withReboots) { powerOff([survivor], downTime: .seconds(2)) }
        try advance(seconds: Self.outageSeconds)
    }

    /// Every machine has ended up in the history that the operator wants.
    var historyProblem: DeploymentFailure? {
        servers.first { !simulation.datastores.hasWantedHistory(id(of: $0)) }
            .map { DeploymentFailure(.cluster, "n\($0) has another history") }
    }

    private func cutOff(_ index: Int, isRetired: Bool, by others: [Int]) throws(DeploymentFailure) {
        model.mayNeedOperator = true
        model.victims.insert(index)
        traffic.updateSparedFlows()
        simulation.hosts.cutOff(index)
        try advance(seconds: Self.outageSeconds)
        guard isRetired, let server = others.first else { return }
        try commands.remove(index, on: server)
    }

    func powerOff(_ machines: [Int], downTime: Duration? = nil) {
        model.mayNeedOperator = true
        model.victims.formUnion(machines)
        traffic.updateSparedFlows()
        for machine in machines { simulation.crash(machine, downTime: downTime) }
    }

    private func mayRebuild(on index: Int) -> Bool {
        let settings = simulation.machines[index].settings
        return model.clusterMachines.contains { $0.index == index } && settings.runsDatastore
            && settings.clusterRole != .agent
    }
}
