import MeshBase

/// A checker or an actor of a ``DeploymentRun``, which owns it.
protocol DeploymentPart: AnyObject {
    var run: DeploymentRun { get }
}

extension DeploymentPart {
    var deployment: Deployment { run.deployment }
    var simulation: Simulation { run.simulation }

    var model: DeploymentModel {
        get { run.model }
        set { run.model = newValue }
    }

    var servers: [Int] { run.servers }

    func id(of index: Int) -> NodeID { run.id(of: index) }
    func index(of node: NodeID?) -> Int? { run.index(of: node) }
}
