import MeshBase

/// A part of a ``Simulation``, which owns it.
protocol SimulationPart: AnyObject {
    var simulation: Simulation { get }
}

extension SimulationPart {
    var now: BootInstant { simulation.now }
    var machines: [SimulatedMachine] { simulation.machines }
}
