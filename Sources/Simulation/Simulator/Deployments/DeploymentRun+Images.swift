import ClusterModel
import Cryptography
import MeshBase

/// The disk images that the operator has taken of each machine, oldest first.
struct ImageArchive {
    typealias Image = (disk: SimulatedDisk, data: SimulatedDatastores.Image)

    private(set) var images: [Int: [Image]] = [:]

    mutating func add(_ machines: [Int], of simulation: Simulation) {
        for index in machines {
            let disk = simulation.machines[index].disk
            images[index, default: []].append(
                (disk, simulation.datastores.image(of: disk.identity.node)))
        }
    }
}

/// Servers whose data goes back in time, or is damaged.
extension DeploymentRun {
    /// Long enough for the machines that boot first to elect a leader and acknowledge writes.
    private static let headStartSeconds: Int = 40

    /// Takes images of the founder while it is the only server, and later of every cluster machine.
    func takeImages(isFirst: Bool = false) {
        guard deployment.events.contains(where: { $0.kind == .diskImages }) else { return }
        guard isFirst else {
            return archive.add(model.clusterMachines.map(\.index), of: simulation)
        }
        if archive.images.isEmpty,
            simulation.datastores.histories.copies.values.contains(where: { !$0.starts.isEmpty })
        {
            archive.add(servers, of: simulation)
        }
    }

    /// - Parameter choices: one bit for each of five machines, servers first, one for the side that
    ///   boots first, and two for each machine's image.
    func returnFromImages(_ choices: Int) throws(DeploymentFailure) {
        let machines = servers + model.clusterMachines.map(\.index).filter { !servers.contains($0) }
        let chosen = machines.prefix(5).enumerated().compactMap {
            position, index -> (index: Int, image: ImageArchive.Image)? in
            let images = (archive.images[index] ?? []).filter {
                $0.disk.identity.node == id(of: index)
            }
            guard choices >> position & 1 == 1, !images.isEmpty else { return nil }
            return (index, images[(choices >> (6 + 2 * position) & 3) % images.count])
        }
        guard !chosen.isEmpty else { return }
        // Every image then lacks some writes.
        try advance(seconds: 12)
        let intact = servers.filter { server in !chosen.contains { $0.index == server } }
        powerOff(intact + chosen.map(\.index))
        for (index, image) in chosen {
            simulation.machines[index].disk = image.disk
            simulation.machines[index].written = [:]
            simulation.tell("n\(index) returns from a disk image")
        }
        simulation.datastores.restore(chosen.map { (id(of: $0.index), $0.image.data) })
        // The lease voters have forgotten their later numbers.
        commands.fencingNumber = 0
        for index in choices >> 5 & 1 == 1 ? intact : chosen.map(\.index) {
            simulation.start(simulation.machines[index])
        }
        try advance(seconds: Self.headStartSeconds)
    }

    /// Changes a value on one of three or more servers, and tries the commands before it has stopped.
    func damageData(on selection: Int) throws(DeploymentFailure) {
        guard servers.count >= 3 else { return }
        let index = try commands.server(selectedBy: selection)
        simulation.datastores[id(of: index)].isDamaged = true
        simulation.datastores[id(of: index)].probesUntilDamageIsFound = 15
        try advance(seconds: 12)
        if let intact = servers.first(where: { $0 != index }) {
            try commands.requireRefusals(on: intact)
        }
        try wait(seconds: 240) {
            simulation.datastores[id(of: index)].isDamaged
                ? DeploymentFailure(.cluster, "n\(index) keeps its damaged data") : nil
        }
    }
}
