import Bootstrap
import MeshBase
import SimulationSupport

func nodeID(_ number: Int) -> NodeID { NodeID.numbered(number) }

/// The admin key of the tests.
let testRoot = nodeID(999)

let testMesh = [UInt8](repeating: 7, count: 16)
