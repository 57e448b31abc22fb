import MeshBase
import SimulationSupport

func nodeID(_ number: Int) -> NodeID { NodeID.numbered(number) }

let testMesh = [UInt8](repeating: 7, count: 16)
