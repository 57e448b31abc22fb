import Foundation
import Glibc
import Testing

/// Datastore and machine faults, each fixed by following the printed advice.
extension TroubleshootingAdviceTests {
    /// DNS is not under test here, and the labs have no upstream server.
    private static let options = ["--dns", "off"]

    /// Runs `body` with a healthy cluster of three servers.
    private func withServers(
        kind: ClusterLab.Kind = .etcd,
        _ body: (ClusterLab, [SimulatedOperator]) async throws -> Void
    ) async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"], kind: kind) { cluster in
            for node in cluster.nodes { try node.start(Self.options) }
            try await cluster.settle(
                cluster.nodes, servers: 3, agents: 0, within: .seconds(240))
            let operators = cluster.nodes.map { SimulatedOperator($0) }
            for one in operators { try await one.waitUntilHealthy() }
            try await body(cluster, operators)
        }
    }

    /// Removes a member with the command that doctor suggests on `one`.
    private func removeLost(_ name: String, by one: SimulatedOperator) async throws {
        let words = try await one.diagnosis("edgevpn-swift cluster remove \(name)")
        try await one.types(one.command("edgevpn-swift cluster remove \(name)", in: words))
    }

    @Test("Doctor's advice fixes a default-deny firewall")
    func adviceFixesDefaultDenyFirewall() async throws {
        try await withClusterLab(count: 2, policy: ["--nodes", "2", "--servers", "1"]) { cluster in
            for node in cluster.nodes { try await FirewallTests.denyByDefault(node.host) }
            for node in cluster.nodes { try node.start(Self.options) }
            let founder = try await cluster.firstFounder()
            for node in cluster.nodes {
                let one = SimulatedOperator(node)
                let words = try await one.diagnosis("the firewall of \(founder.name) drops TCP")
                if node === founder { try await one.types(one.command("nft ", in: words)) }
            }
            try await cluster.settle(cluster.nodes, servers: 1, agents: 1, within: .seconds(120))
            for node in cluster.nodes {
                let one = SimulatedOperator(node)
                // The agent's firewall has not been fixed yet.
                if node !== founder {
                    let words = try await one.diagnosis("the firewall of \(node.name) drops")
                    try await one.types(one.command("nft ", in: words))
                }
            }
            for node in cluster.nodes { try await SimulatedOperator(node).waitUntilHealthy() }
        }
    }

    @Test("Doctor's advice removes a permanently dead server")
    func adviceRemovesDeadServer() async throws {
        try await withServers { cluster, operators in
            try await cluster.waitForLeaseVoters(3)
            cluster.nodes[2].killAllProcesses()
            let words = try await operators[0].diagnosis("edgevpn-swift forget n3")
            let command = try operators[0].command("edgevpn-swift forget", in: words)
            try await operators[0].types("\(command) --admin-key \(cluster.adminKey)")
            for one in operators[..<2] { try await one.waitUntilHealthy() }
            try await cluster.settle(
                Array(cluster.nodes[..<2]), servers: 2, agents: 0, within: waitLimit)
        }
    }

    @Test("Doctor's advice lets a reinstalled server rejoin")
    func adviceRejoinsReinstalledServer() async throws {
        try await withServers { cluster, operators in
            try await cluster.waitForLeaseVoters(3)
            let machine = cluster.nodes[2]
            machine.killAllProcesses()
            try await machine.daemon?.end(within: waitLimit)
            try machine.wipe()
            try machine.start(Self.options)
            try await removeLost("n3-", by: operators[0])
            try await cluster.settle(cluster.nodes, servers: 3, agents: 0, within: .seconds(120))
            for one in operators { try await one.waitUntilHealthy() }
        }
    }

    @Test("Doctor's advice fixes a datastore that outlived its node's state")
    func adviceFixesOrphanedDatastore() async throws {
        try await withServers { cluster, operators in
            try await cluster.waitForLeaseVoters(3)
            let machine = cluster.nodes[2]
            machine.daemon?.send(SIGKILL)
            try await machine.daemon?.end(within: waitLimit)
            try machine.wipe()
            #expect(machine.datastore() != nil)
            try machine.start(Self.options)
            try await removeLost("n3-", by: operators[0])
            try await cluster.settle(cluster.nodes, servers: 3, agents: 0, within: .seconds(120))
            for one in operators { try await one.waitUntilHealthy() }
        }
    }

    @Test("Doctor's advice restores the cluster after two of three servers are lost")
    func adviceRestoresLostQuorum() async throws {
        try await withServers(kind: .k3s) { cluster, operators in
            for node in cluster.nodes[1...] { node.killAllProcesses() }
            let words = try await operators[0].diagnosis("--without n2 --without n3")
            let forget: [String] = ["forget", "n2", "--admin-key", cluster.adminKey]
            let early = try await cluster.nodes[0].ask(forget)
            #expect(early.status == 3 && early.output.contains("1 of 3 servers"), "\(early.output)")
            try await operators[0].types(
                operators[0].command("edgevpn-swift cluster restore", in: words))
            _ = try await operators[0].diagnosis("edgevpn-swift forget n2")
            try await operators[0].types("edgevpn-swift " + forget.joined(separator: " "))
            try await removeLost("n3-", by: operators[0])
            try await cluster.nodes[0].waitForK3sAPI()
            let appoint = "edgevpn-swift cluster appoint"
            _ = try await operators[0].diagnosis(appoint)
            try await operators[0].types("\(appoint) --yes --admin-key \(cluster.adminKey)")
            let note = try await operators[0].reads("edgevpn-swift doctor")
            #expect(note.words.contains("add 2 machines"), "\(note.words)")
            try cluster.nodes[1].wipe()
            try cluster.nodes[1].start(Self.options)
            try await cluster.settle(
                Array(cluster.nodes[..<2]), servers: 2, agents: 0, within: .seconds(150))
            for one in operators[..<2] { try await one.waitUntilHealthy() }
        }
    }

    @Test("Doctor's advice fixes a K3s binary that is not executable")
    func adviceFixesNonExecutableBinary() async throws {
        try await withSingleK3s { one, k3s in
            #expect(chmod(k3s, 0o644) == 0)
            try await one.starts()
            let words = try await one.diagnosis("is not executable")
            try await one.types(one.command("chmod ", in: words))
            try await eventually("the node finds K3s") {
                try await !one.reads("edgevpn-swift doctor").words.contains("is not executable")
            }
            try await one.bootstrap()
        }
    }

    @Test("Doctor's advice fixes a clock that is off by years")
    func adviceFixesWrongClock() async throws {
        try await withSingleK3s { machine, _ in
            let lab = machine.host.lab
            let source = checkout.appending(path: "Tests/Support/WrongClock/wrong_clock.c").path
            let library = "\(lab.directory)/wrong_clock.so"
            try await machine.types("cc -shared -fPIC -O2 -o \(library) \(source)")
            // The fake clock becomes correct once NTP is enabled.
            let isSet = "\(lab.directory)/clock-is-set"
            try lab.program("timedatectl", "[ \"$*\" = 'set-ntp true' ] && touch \(isSet)")
            var one = machine
            one.commandPrefix = [
                "env", "LD_PRELOAD=\(library)", "WRONG_CLOCK_SECONDS=-1700000000",
                "WRONG_CLOCK_UNTIL=\(isSet)",
            ]
            try await one.starts()
            let order = try await machine.diagnosis("edgevpn-swift cluster init")
            try await machine.types(machine.command("edgevpn-swift cluster init", in: order))
            let words = try await machine.diagnosis("the system clock shows 197")
            try await machine.types(machine.command("timedatectl", in: words))
            try await machine.waitUntilHealthy()
        }
    }

    /// Runs `body` with one machine that is set up to bootstrap K3s alone, from its own copy of the
    /// binary.
    private func withSingleK3s(_ body: (SimulatedOperator, String) async throws -> Void)
        async throws
    {
        try await withMesh(.cluster(machines: 2), policy: ["--nodes", "1"]) { mesh in
            let machine = try await mesh.machine("anna")
            let parts = "\(mesh.lab.directory)/state-program"
            try FileManager.default.copyItem(
                at: URL(filePath: standInK3s).deletingLastPathComponent(),
                to: URL(filePath: parts))
            let one = SimulatedOperator(
                machine,
                [
                    "CLUSTER": "k3s", "K3S_BINARY": "\(parts)/k3s",
                    "K3S_DATA_DIR": "\(mesh.lab.directory)/state-k3s",
                    "K3S_CONFIG_DIR": "\(mesh.lab.directory)/state-etc", "INIT": "supervise",
                ])
            try await body(one, "\(parts)/k3s")
        }
    }
}

extension SimulatedOperator {
    /// Starts the node and bootstraps a single-node cluster with `cluster init`.
    fileprivate func bootstrapAlone() async throws {
        try await starts()
        try await bootstrap()
    }

    fileprivate func bootstrap() async throws {
        let words = try await diagnosis("edgevpn-swift cluster init")
        try await types(command("edgevpn-swift cluster init", in: words))
        try await waitUntilHealthy()
    }
}
