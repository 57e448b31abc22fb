import MeshBase
import MeshNode
import PathDiscovery

/// Disks that are copied or restored from a backup.
extension Simulation {
    /// A machine's disk at one instant.
    package struct DiskImage {
        let disk: SimulatedDisk
    }

    package func takeImage(of index: Int) -> DiskImage { DiskImage(disk: machines[index].disk) }

    /// Replaces the disk of a machine that is down.
    package func writeImage(
        _ image: DiskImage, to index: Int, as origin: IdentityOrigin = .stored
    ) {
        precondition(!machines[index].isUp, "a running machine keeps its disk")
        machines[index].disk = image.disk
        machines[index].identityOrigin = origin
        tell("\(machines[index].name) gets a disk image")
    }

    /// Starts a machine that is down with another token, such as an invitation.
    package func start(_ index: Int, with token: NetworkToken) {
        precondition(!machines[index].isUp, "a running machine keeps its token")
        machines[index].token = token
        after(.zero) { $0.start($0.machines[index]) }
    }

    /// Restarts a machine with a new identity, as the daemon does when its node yields to a clone.
    func renewIdentity(of machine: SimulatedMachine, _ clone: Clone) {
        stop(machine)
        let peerCache = PeerCache.adding(clone.address, to: machine.disk.state.peerCache)
        machine.disk = SimulatedDisk(identitySeed: random.next())
        machine.disk.state.peerCache = peerCache
        machine.written = [:]
        after(.milliseconds(500)) { $0.start(machine) }
    }
}
