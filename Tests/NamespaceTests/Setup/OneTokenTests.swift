import Foundation
import Prerequisites
import Testing

/// The same token on every machine, with no other setup.
///
///     n1    n2    n3    n4    n5      172.31.78.1 ... .5 on eth0
///       \    \     |    /    /
///        +------ switch ----+          they find each other by multicast DNS
///
/// Set ONE_TOKEN_MACHINES=1,2,3,5,12 to test other sizes.
@Suite("Bootstrap from one token", .serialized, .needsLab) struct OneTokenTests {
    private static let sizes =
        ProcessInfo.processInfo.environment["ONE_TOKEN_MACHINES"]
        .map { $0.split(separator: ",").compactMap { Int($0) } } ?? [2, 5]

    /// One machine is reinstalled before the bootstrap and one after it.
    @Test(
        "Three or more machines with a three-node token form one cluster despite reinstalls",
        arguments: sizes.filter { $0 >= 3 })
    func machinesShareATokenForThree(_ count: Int) async throws {
        try await withClusterLab(count: count, policy: ["--nodes", "3"]) { cluster in
            let nodes = cluster.nodes
            let last = nodes[count - 1]
            try last.start()
            try await eventually("it waits for others") {
                try await last.status()?.cluster.phase == "waiting"
            }
            try await cluster.reinstall(last)
            try await cluster.start(nodes)
            try await cluster.staysOneWhenAMachineIsReinstalled()
        }
    }

    /// A token created on a member designates it as the founder, and no other node votes.
    @Test("The machine that created the token becomes the founder", arguments: sizes)
    func tokenCreatorBecomesFounder(_ count: Int) async throws {
        try await withClusterLab(count: count, policy: ["--no-bootstrap"]) { cluster in
            let founder = cluster.nodes[count / 2]
            let others = cluster.nodes.filter { $0 !== founder }
            try await cluster.makeToken(on: founder)
            try await cluster.start(others)
            if let first = others.first {
                try await eventually("they wait for the founder") {
                    try await first.status()?.cluster.phase == "waiting"
                }
                try await cluster.reinstall(first)
                try first.start()
            }
            try founder.start()
            let name = try await cluster.staysOneWhenAMachineIsReinstalled()
            #expect(try await founder.status()?.node.id == name)
        }
    }
}

extension ClusterLab {
    /// Expects all machines to form one cluster, which a wiped agent then rejoins.
    ///
    /// - Returns: the founder's ID.
    @discardableResult
    fileprivate func staysOneWhenAMachineIsReinstalled() async throws -> String {
        let servers = min(nodes.count, 3)
        let agents = nodes.count - servers
        let statuses = try await settle(
            nodes, servers: servers, agents: agents, within: .seconds(180))
        let founder = try #require(statuses.first?.cluster.founder)
        #expect(statuses.allSatisfy { $0.cluster.founder == founder })
        if let agent = zip(nodes, statuses).first(where: { $1.cluster.role == "agent" })?.0 {
            try await reinstall(agent)
            try agent.start()
            try await eventually("the new machine is in the same cluster", within: .seconds(90)) {
                let status = try await agent.status()
                return status?.cluster.phase == "joined" && status?.cluster.founder == founder
            }
        }
        for node in nodes { #expect(!node.log.contains("alarm"), "\(node.log)") }
        return founder
    }

    /// Wipes the machine's disk.
    fileprivate func reinstall(_ node: ClusterNode) async throws {
        node.killAllProcesses()
        try await eventually("\(node.name) is off") {
            node.processes().isEmpty
        }
        try FileManager.default.removeItem(atPath: node.directory)
        try FileManager.default.createDirectory(
            atPath: node.directory, withIntermediateDirectories: false)
    }

    /// Replaces the token with one that designates `node` as the founder.
    func makeToken(on node: ClusterNode) async throws {
        let made = try LabProcess.start(
            [try Lab.binary(), "token", "new", "--dht", "off", "--state-dir", node.state],
            in: lab.directory)
        let lines = try await made.succeed(within: waitLimit).split(separator: "\n")
        _ = try lab.file("token", String(try #require(lines.first { $0.hasPrefix("evpn1") })))
    }
}
