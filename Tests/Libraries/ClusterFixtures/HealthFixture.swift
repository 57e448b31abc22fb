import ClusterModel
import MeshBase

/// A cluster of three servers and two agents, as seen by one machine.
package protocol HealthFixture {}

extension HealthFixture {
    package typealias Machine = Roster.Machine

    package static func node(_ index: Int) -> NodeID {
        NodeID(Bytes32(word0: UInt64(index) << 56, word1: 0, word2: 0, word3: 9))
    }

    package static func memberName(_ index: Int) -> String {
        EtcdPlan.memberName(hostname: "n\(index)", node: node(index))
    }

    /// n1 to n3 are servers, n4 and n5 are agents, and n1 is the local node.
    package static func healthy() -> Roster {
        var evidence = Roster(node: node(1))
        for index in 1...5 {
            evidence.machines[node(index)] = Machine(
                name: "n\(index)", role: index <= 3 ? .server : .agent)
        }
        evidence.members = (1...3).map { .init(name: memberName($0), node: node($0)) }
        evidence.agents = (4...5).map { ClusterAgent(name: memberName($0), node: node($0)) }
        return evidence
    }
}

extension Roster {
    /// Records an error of etcd, as the host classifies it.
    package mutating func fail(with output: String) {
        (detail, fault) = (output, DatastoreFault(output: output))
    }
}
