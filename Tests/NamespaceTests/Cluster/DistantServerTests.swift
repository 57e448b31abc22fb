// Three etcd servers with default settings:
//
//     a1 a2 --- port-restricted NAT --- core --- p1, public and 80 ms away

import Foundation
import Prerequisites
import Testing

@Suite("Two servers at a site and a distant third", .needsLab) struct DistantServerTests {
    @Test("The leadership returns from the distant server to the site with two servers")
    func leadershipReturns() async throws {
        try Lab.requireTool("etcdctl", package: "etcd-client")
        let policy = ["--nodes", "3", "--peer", "45.18.2.2:7777"]
        try await withMesh(.cluster(machines: 3), policy: policy) { mesh in
            let nat = try await NATLab(mesh)
            let site = try await nat.site(1, .portRestricted, name: "a1", dropsInbound: true)
            let local = [site.machine] + (try await nat.addMachines(["a2"], to: site))
            let line = SiteUplink(delay: .milliseconds(40))
            let distant = try await nat.site(2, .open, name: "p1", line: line).machine
            var nodes = [try await distant.up(["--cluster", "etcd", "--listen", "7777"])]
            for machine in local { nodes.append(try await machine.up(["--cluster", "etcd"])) }
            try await eventually("all three servers vote", within: .seconds(180)) {
                let status: ClusterStatus? = try await nodeStatus(at: distant.socket)
                guard status?.cluster.role == "server" else { return false }
                let members = try await etcdctl("member list", on: distant).output
                return members.split(separator: "\n").count { $0.hasSuffix(", false") } == 3
            }

            let id = try #require(try await status(of: distant)?.member)
            try await eventually("the distant server leads", every: .seconds(1)) {
                for machine in local { _ = try await etcdctl("move-leader \(id)", on: machine) }
                return try await status(of: distant)?.isLeader == true
            }
            let message = "because the site site-a1 has the most servers"
            func moves() -> Int { nodes.flatMap { $0.output.ranges(of: message) }.count }
            let earlierMoves = moves()
            try await eventually("a node logs a move", within: .seconds(150)) {
                moves() > earlierMoves
            }
            var leaders: [Bool?] = []
            for machine in local { leaders.append(try await status(of: machine)?.isLeader) }
            #expect(leaders.contains(true))
            #expect(try await etcdctl("put key value", on: distant).status == 0)
        }
    }

    /// Runs etcdctl against the machine's own member.
    private func etcdctl(_ words: String, on machine: MeshMachine) async throws
        -> (status: Int32, output: String)
    {
        let address = try #require(try await machine.status().node.ipv4)
        let script = """
            eval "$(\(try Lab.binary()) cluster env --api \(machine.api))" &&
                ETCDCTL_ENDPOINTS=https://\(address):2379 etcdctl \(words)
            """
        return try await machine.host.attempt(["sh", "-c", script])
    }

    private func status(of machine: MeshMachine) async throws -> (member: String, isLeader: Bool)? {
        let result = try await etcdctl("endpoint status", on: machine)
        // The endpoint, the member ID, the version, the size, and whether the member leads.
        let fields = result.output.components(separatedBy: ", ")
        return result.status == 0 && fields.count > 4 ? (fields[1], fields[4] == "true") : nil
    }
}
