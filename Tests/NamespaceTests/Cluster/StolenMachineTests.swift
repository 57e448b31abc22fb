import Foundation
import Prerequisites
import Testing

@Suite("Revoking a stolen machine", .needsLab) struct StolenMachineTests {
    @Test("A revoked server's disk gets no access, while etcd keeps serving writes")
    func stolenServer() async throws {
        try await withClusterLab(count: 5, policy: []) { cluster in
            let (lab, nodes) = (cluster.lab, cluster.nodes)
            let made = try await nodes[0].host.run(
                try lab.operatorCommand(["token", "new", "--nodes", "3", "--dht", "off"]))
            _ = try lab.file("token", try tokenLine(in: made))
            for node in nodes[..<3] { try node.start() }
            try await cluster.settle(
                Array(nodes[..<3]), servers: 3, agents: 0, within: .seconds(200))
            for node in nodes[3...] { try node.start() }
            let before = try await cluster.settle(
                nodes, servers: 3, agents: 2, within: .seconds(200))

            // The leader is the worst case, because etcd drops the writes that it has received.
            let index = try await cluster.leader(among: before[..<3].compactMap(\.node.ipv4))
            let (stolen, stolenID) = (nodes[index], before[index].node.id)
            let (admin, client, absent) = (nodes[(index + 1) % 3], nodes[3], nodes[4])
            let honest = nodes.filter { $0 !== stolen }
            let online = honest.filter { $0 !== absent }
            let endpoints = (0..<3).filter { $0 != index }.compactMap { before[$0].node.ipv4 }
            let disk = "\(lab.directory)/disk"
            try await stolen.host.run(["cp", "-a", "--sparse=always", stolen.state, disk])
            #expect(
                try await admin.doctorCodes().isSuperset(of: ["token-open", "owner-key-on-member"]))
            absent.killAllProcesses()
            try await absent.daemon?.end(within: waitLimit)
            let writer = try client.startWriting(to: endpoints)

            // Without a terminal or the list of members that stay, nothing happens.
            #expect(try await admin.operate(["revoke", stolen.name]).status == 3)
            #expect(try await admin.operate(["revoke", stolen.name, "--yes"]).status == 2)
            #expect(try await stolen.host.pings(endpoints[0], within: replyLimit))

            let start = ContinuousClock.now
            let revoke = try admin.host.start(
                try lab.operatorCommand([
                    "revoke", stolen.name, "--keep", honest.map(\.name).joined(separator: ","),
                    "--yes", "--wait", "120", "--api", admin.api,
                ]))
            for node in online {
                try await eventually("\(node.name) drops the machine") {
                    try await !node.peerIDs().contains(stolenID)
                }
            }
            report("revocation on every online member", [.now - start])
            #expect(try await stolen.reachable(among: before).isEmpty)
            let output = try await revoke.succeed(within: .seconds(150))
            for text in [
                "server  online", "not confirmed yet by \(absent.name) (", "etcd's CA key",
                "removed \(stolen.name)-",
            ] {
                #expect(output.contains(text), "\(output)")
            }
            #expect(
                try await admin.operate(["audit"]).output.contains("revoke \(stolenID.prefix(8))"))

            // The copy returns with its state, then with only the token, again and again.
            stolen.killAllProcesses()
            try await stolen.daemon?.end(within: waitLimit)
            try stolen.wipe()
            try FileManager.default.moveItem(atPath: disk, toPath: stolen.state)
            let target = ["--peer", try await admin.underlayEndpoint()]
            try stolen.start(target)
            try await eventually("the copy runs") { try await stolen.status() != nil }
            try await cluster.expectLockedOut(
                identities: setting("IDENTITIES", default: 5), on: stolen, trying: target, at: admin
            )
            #expect(try await stolen.reachable(among: before).isEmpty)

            // The member that was off catches up without help.
            try absent.start()
            try await eventually("every member has confirmed") {
                try await !admin.operate(["audit"]).output.contains("not confirmed")
            }
            let honestIDs: Set<String> = Set(before.map(\.node.id)).subtracting([stolenID])
            for node in honest {
                // After two minutes, an agent takes the free server slot.
                try await eventually("\(node.name) lists the remaining cluster machines") {
                    guard let view = try await node.status()?.cluster else { return false }
                    let servers: [String] = view.members ?? []
                    return Set(servers).union(view.agents ?? []) == honestIDs
                }
                #expect(try await node.peerIDs().isSubset(of: honestIDs))
                #expect(try await node.peerIDs().count == 3)
            }
            #expect(try await stolen.reachable(among: before).isEmpty)
            writer.send(SIGKILL)
            let errors: String = writer.output.split(separator: "\n").filter { $0 != "OK" }
                .joined(separator: " | ")
            #expect(writer.output.contains("OK"), "\(errors)")
            // etcd drops a write that reaches the leader during the transfer itself.
            let hasTransferred = online.contains {
                $0.daemon?.output.contains("took over etcd's leadership") == true
            }
            let dropped = hasTransferred && errors.contains("previous leader failure") ? 1 : 0
            #expect(errors.ranges(of: "FAILED").count <= dropped, "\(errors)")
        }
    }

    @Test("withdraw never removes a server from the datastore")
    func withdrawKeepsServer() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"]) { cluster in
            let (nodes, second) = (cluster.nodes, "\(cluster.lab.directory)/second.key")
            try await cluster.start(nodes)
            try await cluster.settle(nodes, servers: 3, agents: 0, within: .seconds(120))
            try await nodes[0].succeed([
                "admin", "add", second, "--yes", "--admin-key", cluster.adminKey,
            ])
            let result = try await nodes[0].ask(["withdraw", "n3", "--yes", "--admin-key", second])
            #expect(result.status == 3, "\(result.output)")
            #expect(result.output.contains("without a removal from the datastore"))
        }
    }

    @Test("A mesh of release 519bd9b without an admin key gets an owner and revokes a server")
    func meshWithoutKey() async throws {
        try await withClusterLab(count: 3, policy: []) { cluster in
            let (lab, nodes) = (cluster.lab, cluster.nodes)
            let (admin, other, stolen) = (nodes[0], nodes[1], nodes[2])
            let archive = checkout.appending(
                path: "Tests/ReleasedTests/Released/state-519bd9b.tar.gz")
            try await admin.host.run(["tar", "-xzf", archive.path, "-C", lab.directory])
            for node in nodes {
                try await node.host.run([
                    "sed", "-i", "s|STATE|\(node.state)|", "\(node.files)/etcd.yaml",
                ])
                try node.start()
            }
            let before = try await cluster.settle(
                nodes, servers: 3, agents: 0, within: .seconds(120))
            let revoke = ["revoke", "n3", "--keep", "n2", "--yes", "--wait", "120", "--json"]
            let keyless = try await admin.operate(revoke)
            #expect(
                keyless.status == 2 && keyless.output.contains("admin new"), "\(keyless.output)")

            let first = try await admin.operate(["admin", "new", "--yes", "--json"])
            let key = try #require(try jsonObject(in: first.output)["key"] as? String)
            for node in [admin, other] {
                node.daemon?.send(SIGTERM)
                try await node.daemon?.end(within: waitLimit)
                try node.start(["--owner", key])
            }
            try await cluster.settle(nodes, servers: 3, agents: 0, within: .seconds(120))
            #expect(try await admin.doctorCodes().contains("awaiting-owner"))
            let second = try await admin.operate(["admin", "new"])
            #expect(second.output.contains("the mesh's owner is the key in"), "\(second.output)")
            #expect(try await admin.operate(["admin", "new", "--yes"]).status == 3)

            try await eventually("etcd has a quorum") {
                try await other.canUse(before[..<2].compactMap(\.node.ipv4), key: "before")
            }
            let revoked = try await admin.operate(revoke)
            let outcome = try jsonObject(in: revoked.output)
            #expect((outcome["unconfirmed"] as? [Any])?.isEmpty == true, "\(revoked.output)")
            #expect(outcome["stillInDatastore"] as? [String] == [], "\(revoked.output)")
            #expect(try await stolen.reachable(among: before).isEmpty)
            let target = ["--peer", try await admin.underlayEndpoint()]
            try await cluster.expectLockedOut(identities: 1, on: stolen, trying: target, at: admin)
            try await cluster.settle([admin, other], servers: 2, agents: 0, within: .seconds(60))
            try await eventually("etcd accepts a write") {
                try await other.canUse(before[..<2].compactMap(\.node.ipv4), key: "after")
            }
        }
    }
}

extension ClusterLab {
    /// Returns the position of etcd's leader.
    fileprivate func leader(among endpoints: [String]) async throws -> Int {
        let status = try await nodes[0].etcdctl(["endpoint", "status"], at: endpoints)
        // The fifth field is "is leader".
        let line = status.output.split(separator: "\n").first {
            $0.components(separatedBy: ", ").dropFirst(4).first == "true"
        }
        return try #require(
            endpoints.firstIndex { line?.contains("//\($0):") == true }, "\(status)")
    }

    /// Starts new identities with the token, five at a time. Each must reach `member` and become
    /// pending there, and must receive nothing from a member. The copies do accept each other.
    fileprivate func expectLockedOut(
        identities: Int, on thief: ClusterNode, trying target: [String], at member: ClusterNode
    ) async throws {
        let members = try await member.peerIDs().union([try #require(await member.status()).node.id]
        )
        for first in stride(from: 0, to: identities, by: 5) {
            var started: [(MeshMachine, LabProcess)] = []
            for number in first..<min(identities, first + 5) {
                let host = LabHost(lab: lab, name: "copy\(number)", namespace: thief.host.namespace)
                let machine = MeshMachine(host: host, tokenPath: "\(lab.directory)/token")
                started.append((machine, try machine.start(["--interface", "none"] + target)))
            }
            for (machine, process) in started {
                try await machine.answers(process)
                let id = try await machine.status().node.id
                try await eventually("\(machine.name) is pending") {
                    try await member.ask(["peers", "--pending"]).output.contains(id)
                }
                let peers = try await machine.status().peers.filter { members.contains($0.id) }
                #expect(peers.allSatisfy { ($0.rxBytes ?? 0) == 0 }, "\(peers)")
                #expect(try await !member.peerIDs().contains(id))
                process.send(SIGKILL)
                try await process.end(within: waitLimit)
            }
        }
    }
}

extension ClusterNode {
    fileprivate var api: String { "unix:\(directory)/api" }

    /// Runs a command as the user who created the token.
    fileprivate func operate(_ words: [String]) async throws -> (status: Int32, output: String) {
        try await host.attempt(
            try host.lab.operatorCommand(words + ["--api", api]), within: .seconds(150))
    }

    fileprivate func doctorCodes() async throws -> Set<String> {
        try findingCodes(in: await operate(["doctor", "--json"]).output)
    }

    private func meshStatus() async throws -> MeshStatus {
        let output = try await ask(["status", "--json"]).output
        return try JSONDecoder().decode(MeshStatus.self, from: Data(output.utf8))
    }

    fileprivate func peerIDs() async throws -> Set<String> {
        Set(try await meshStatus().peers.map(\.id))
    }

    fileprivate func underlayEndpoint() async throws -> String {
        "172.31.78.\(name.dropFirst()):\(try await meshStatus().node.port ?? 0)"
    }

    /// The other machines' mesh addresses that respond to a ping.
    fileprivate func reachable(among machines: [ClusterStatus]) async throws -> [String] {
        let own = try await status()?.node.id
        var pings: [String: LabProcess] = [:]
        for address in machines.filter({ $0.node.id != own }).compactMap(\.node.ipv4) {
            pings[address] = try host.start(["ping", "-n", "-c", "1", "-W", "1", address])
        }
        var responding: [String] = []
        for (address, ping) in pings where try await ping.end(within: waitLimit) == 0 {
            responding.append(address)
        }
        return responding
    }

    /// Writes to etcd until it is killed, and prints `OK` or `FAILED` for each write.
    fileprivate func startWriting(to endpoints: [String]) throws -> LabProcess {
        // An agent that is promoted to the free server slot moves its own files away.
        let files = "\(directory)/writer"
        try FileManager.default.createDirectory(atPath: files, withIntermediateDirectories: true)
        for name in ["ca.crt", "node.crt", "node.key"] {
            try FileManager.default.copyItem(
                atPath: "\(self.files)/\(name)", toPath: "\(files)/\(name)")
        }
        let urls = endpoints.map { "https://\($0):2379" }.joined(separator: ",")
        let put =
            "ETCDCTL_API=3 etcdctl --endpoints \(urls) --cacert \(files)/ca.crt --cert "
            + "\(files)/node.crt --key \(files)/node.key --dial-timeout 10s --command-timeout 10s "
            + "put key value"
        return try host.start(["sh", "-c", "while sleep 0.2; do \(put) || echo FAILED; done"])
    }
}
