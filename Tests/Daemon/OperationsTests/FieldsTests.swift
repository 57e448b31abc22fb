import JSONCoding
import Bootstrap
import Foundation
import HTTPAPI
import MeshBase
import MeshNode
import Operations
import Simulator
import Testing

/// Checks that a node's JSON responses still have the released fields.
@Suite("JSON fields of a cluster node's responses")
struct FieldsTests {
    /// The status of the first node in a cluster of three.
    private static let status: NodeStatus? = {
        let world = Simulation(
            options: SimulationOptions(
                seed: 7, machines: 3, policy: BootstrapPolicy(voterLimit: 3, servers: 3)))
        world.run(until: world.now + .seconds(300)) { world in
            (0..<3).allSatisfy { index in
                guard let status = world.status(of: index) else { return false }
                return status.cluster.members.count == 3 && !status.leaseVoters.isEmpty
                    && status.peers.allSatisfy { $0.path?.address != nil && $0.state == .alive }
            }
        }
        return world.status(of: 0)
    }()

    @Test("The status response has all released fields")
    func status() throws {
        let status = try #require(Self.status)
        let model = StatusModel(status, version: "0.1", cluster: ClusterModel(status))
        let answer = try fields(of: model)
        let expected = """
            node.id node.hostname node.ipv4 node.ipv6 node.port node.version \
            peers.id peers.hostname peers.ipv4 peers.ipv6 peers.state peers.path peers.endpoint \
            peers.rttMs peers.lastHandshakeSeconds peers.rxBytes peers.txBytes peers.suite \
            peers.pathReason peers.ways.address peers.ways.lost peers.ways.rttMs \
            cluster.phase cluster.generation cluster.founder cluster.role cluster.voters \
            cluster.quorum cluster.reason cluster.members cluster.agents cluster.leaseVoters \
            dht.mode dht.nodesIPv4 dht.nodesIPv6 dht.reachable dht.storedItems dht.storedPeers \
            drops sentBytes
            """
        for field in expected.split(separator: " ") {
            #expect(answer.contains(String(field)), "\(answer.sorted())")
        }
        #expect(model.cluster.members?.count == 3 && model.cluster.quorum == 3)
        #expect(model.peers.map(\.state) == [.alive, .alive])
        #expect(model.peers.map(\.path) == [.direct, .direct])
        #expect(try decodeJSON(StatusModel.self, from: try encodeJSON(model)) == model)
    }

    @Test("The cluster response has all released fields and both certificates")
    func cluster() throws {
        let status = try #require(Self.status)
        let model = ClusterStatusModel(status, cluster: ClusterModel(status))
        let answer = try fields(of: model)
        let expected = """
            cluster.phase policy certificates.register certificates.generation certificates.value \
            certificates.ballot certificates.signers certificates.certificateBase64 hostnames \
            endpoints meshID policyHash explanation.facts explanation.next
            """
        for field in expected.split(separator: " ") {
            #expect(answer.contains(String(field)), "\(answer.sorted())")
        }
        #expect(model.certificates.map(\.register) == ["claim", "outcome"])
        let founder = try #require(model.cluster.founder)
        #expect(model.certificates.first?.value == "owner \(founder)")
        #expect(model.certificates.last?.value.hasPrefix("ready, founded by \(founder)") == true)
        #expect(model.endpoints?.count == 3 && model.hostnames.count == 3)
    }

    /// Returns the paths of all fields. An array's elements share its path.
    private func fields(of model: some Encodable) throws -> Set<String> {
        func paths(_ value: Any, _ path: [String]) -> [String] {
            let own = [path.joined(separator: ".")]
            if let list = value as? [Any] { return own + list.flatMap { paths($0, path) } }
            guard let object = value as? [String: Any] else { return own }
            return own + object.flatMap { paths($0.value, path + [$0.key]) }
        }
        return Set(
            paths(try JSONSerialization.jsonObject(with: Data(try encodeJSON(model))), []))
    }
}
