import Foundation
import Prerequisites
import Testing

/// A mesh, and what happens to it before it loses its only server.
struct RebuildCase: Sendable, CustomTestStringConvertible {
    enum Token: Sendable { case founder, counted, manualInit, kairos }
    /// Relative to the backup.
    enum Time: Sendable { case never, before, after }
    /// The members that are online during the rebuild.
    enum Survivors: Sendable { case all, keeper, nobody }

    var token: Token
    var survivors: Survivors
    var isClosed = false
    var hasPolicy = false
    var revocation: Time = .never
    /// `admin move`, or `admin new` with a Kairos token.
    var newOwner: Time = .never

    var testDescription: String {
        "\(token) token, closed: \(isClosed), policy: \(hasPolicy), revocation: \(revocation), "
            + "new owner: \(newOwner), survivors: \(survivors)"
    }
}

@Suite("Rebuilds of meshes that have used their security features", .needsLab, .serialized)
struct RebuildTableTests {
    private static let cases: [RebuildCase] = [
        .init(token: .kairos, survivors: .all),
        .init(token: .kairos, survivors: .nobody, revocation: .before, newOwner: .before),
        .init(
            token: .kairos, survivors: .keeper, hasPolicy: true, revocation: .after,
            newOwner: .before),
        .init(token: .founder, survivors: .all),
        .init(token: .founder, survivors: .all, isClosed: true, hasPolicy: true),
        .init(token: .founder, survivors: .keeper, revocation: .after),
        .init(token: .founder, survivors: .nobody, hasPolicy: true, revocation: .before),
        .init(token: .founder, survivors: .nobody, revocation: .after),
        .init(token: .founder, survivors: .keeper, isClosed: true, newOwner: .after),
        .init(token: .counted, survivors: .nobody, isClosed: true),
        .init(token: .counted, survivors: .all, revocation: .before, newOwner: .after),
        .init(token: .counted, survivors: .keeper, hasPolicy: true),
        .init(token: .manualInit, survivors: .nobody, revocation: .before, newOwner: .before),
        .init(token: .manualInit, survivors: .all, hasPolicy: true, revocation: .after),
    ]

    @Test(
        "A rebuild ends with one cluster, its data, its members and its lockouts", arguments: cases)
    func rebuildsEveryMesh(row: RebuildCase) async throws { try await rebuild(row) }
}

extension RebuildTests {
    @Test("A rebuild keeps the policy, and a revocation that only a survivor knows")
    func rebuildsSecuredMesh() async throws {
        try await rebuild(
            RebuildCase(token: .founder, survivors: .keeper, hasPolicy: true, revocation: .after))
    }
}

private func rebuild(_ row: RebuildCase) async throws {
    try await withClusterLab(count: 5, policy: []) { cluster in
        let mesh = try await RebuiltMesh(cluster, row)
        try await mesh.prepare()
        let isOpen = try await mesh.old.ask(["audit"]).output.contains("token  open")
        try await mesh.loseServer()
        try await mesh.restore()
        try await mesh.expectRecovery(isOpen: isOpen)
    }
}

private final class RebuiltMesh {
    let old: ClusterNode
    private let (agent, keeper, stolen, new): (ClusterNode, ClusterNode, ClusterNode, ClusterNode)
    private let cluster: ClusterLab
    private let row: RebuildCase
    private var keyOptions: [String]
    private var ownerOptions: [String] = []
    private var backup: String { "\(cluster.lab.directory)/cluster.backup" }
    private var offline: [ClusterNode] {
        row.survivors == .all ? [] : row.survivors == .keeper ? [agent] : [agent, keeper]
    }

    init(_ cluster: ClusterLab, _ row: RebuildCase) async throws {
        (self.cluster, self.row) = (cluster, row)
        let nodes = cluster.nodes
        (old, agent, keeper, stolen, new) = (nodes[0], nodes[1], nodes[2], nodes[3], nodes[4])
        let key = ["--admin-key", "\(cluster.lab.directory)/root.key"]
        keyOptions = row.token == .kairos ? ["--token-file", cluster.tokenFile] : key
        let common = ["token", "new", "--dht", "off", "--servers", "1"] + key
        let words =
            switch row.token {
            case .founder: common + ["--state-dir", nodes[0].state]
            case .counted: common + ["--nodes", "2"]
            case .manualInit: common + ["--nodes", "1", "--genesis", "single"]
            case .kairos: ["-g", "-b"]
            }
        let lines = try await nodes[0].host.run([try Lab.binary()] + words).split(separator: "\n")
        _ = try cluster.lab.file(
            "token", String(try #require(lines.first { $0.count > 100 && !$0.contains(" ") })))
    }

    private func start(_ node: ClusterNode) throws {
        var role = node === agent ? "agent" : node === keeper || node === stolen ? "none" : "auto"
        // Both machines must vote, and `old` must win.
        if row.token == .counted, node.log.isEmpty, node === old || node === agent {
            role = node === old ? "server" : "auto"
        }
        guard row.token == .kairos, role != "none" else {
            return try node.start(["--role", role, "--dht", "off"] + ownerOptions)
        }
        // A second master would wait for the only server slot.
        let isReturning = node === old && !new.log.isEmpty
        let config = """
            #cloud-config
            p2p:
              network_token: \(node.text(of: cluster.tokenFile))
              disable_dht: true
              role: \(role == "agent" || isReturning ? "worker" : "master")
              vpn: {env: {EDGEVPN_CLUSTER: etcd}}
            """
        try node.startInstalled(
            [
                "--cloud-config", try cluster.lab.file("\(node.name).yaml", config), "--state-dir",
                node.state, "--hostname", node.name, "--api", "unix:\(node.directory)/api",
                "--dns-integration", "off",
            ] + ownerOptions)
    }

    private func stop(_ nodes: [ClusterNode]) async throws {
        for node in nodes {
            node.killAllProcesses()
            try await node.daemon?.end(within: waitLimit)
        }
    }

    private func startMembers() async throws {
        for node in [old, agent, keeper, stolen] { try start(node) }
        if row.token == .manualInit {
            try await eventually("`cluster init`") {
                try await old.ask(["cluster", "init"]).status == 0
            }
        }
        try await cluster.settle([old, agent], servers: 1, agents: 1, within: .seconds(120))
        for node in [keeper, stolen] {
            try await old.succeed(["wait-for", "machine:\(node.name)"])
        }
    }

    func prepare() async throws {
        try await startMembers()
        #expect(
            try await old.canUse([try #require(try await old.status()?.node.ipv4)], key: "stock"))
        try await changeOwner(at: .before)
        if row.hasPolicy {
            let policy = """
                cluster: {servers: [\(old.name)], agents: [everyone]}
                rules: [{from: everyone, to: everyone, allow: all}]
                """
            try await administer(["access", "apply", try cluster.lab.file("policy.yaml", policy)])
        }
        if row.isClosed { try await administer(["token", "close"]) }
        try await revoke(at: .before)
        try await old.succeed(["cluster", "backup", "save", backup])
        try await revoke(at: .after)
        try await changeOwner(at: .after)
    }

    private func administer(_ words: [String]) async throws {
        try await old.succeed(words + ["--yes"] + keyOptions)
    }

    private func revoke(at time: RebuildCase.Time) async throws {
        guard row.revocation == time else { return }
        let kept = [old, agent, keeper].map(\.name).joined(separator: ",")
        try await administer(["revoke", stolen.name, "--keep", kept])
    }

    private func changeOwner(at time: RebuildCase.Time) async throws {
        guard row.newOwner == time else { return }
        guard row.token == .kairos else {
            let moved = "\(cluster.lab.directory)/moved.key"
            try await administer(["admin", "move", moved])
            return keyOptions = ["--admin-key", moved]
        }
        let command = [
            "env", "XDG_CONFIG_HOME=\(cluster.lab.directory)/config", try Lab.binary(), "admin",
            "new", "--yes", "--json", "--api", "unix:\(old.directory)/api",
        ]
        let created = try await old.host.run(command)
        ownerOptions = ["--owner", try #require(try jsonObject(in: created)["key"] as? String)]
        try await stop([old, agent, keeper, stolen])
        try await startMembers()
        try await old.host.run(command)
        let keys = cluster.lab.keyDirectory
        let file = try #require(try FileManager.default.contentsOfDirectory(atPath: keys).first)
        keyOptions = ["--admin-key", "\(keys)/\(file)"]
    }

    func loseServer() async throws { try await stop([old, stolen] + offline) }

    func restore() async throws {
        // The new machine learns of the owner from the backup alone.
        let options = ownerOptions
        ownerOptions = []
        try start(new)
        ownerOptions = options
        try await eventually("the new node starts") { try await new.status() != nil }
        let command = ["cluster", "restore", backup] + keyOptions
        let predicted = try await new.ask(command + ["--dry-run"])
        let actual = try await new.host.attempt(
            [try Lab.binary()] + command + ["--yes", "--api", "unix:\(new.directory)/api"],
            within: .seconds(180))
        try #require(predicted.status == 0 && actual.status == 0, "\(predicted)\n\(actual)")
        let steps = [predicted, actual].map {
            $0.output.split(separator: "\n").filter { $0.hasPrefix("  ") && $0.contains(": ") }
        }
        #expect(!steps[0].isEmpty && steps[0] == steps[1], "\(predicted)\n\(actual)")
    }

    func expectRecovery(isOpen: Bool) async throws {
        for node in offline { try start(node) }
        try await cluster.settle([new, agent], servers: 1, agents: 1, within: .seconds(120))
        try start(stolen)
        try await new.keepOwnHistory(over: [old], keyOptions: keyOptions, start: start)
        let statuses = try await cluster.settle(
            [new, agent, old], servers: 1, agents: 2, within: .seconds(120))
        #expect(old.datastore() == nil)
        let address = try #require(statuses[0].node.ipv4)
        #expect(
            try await agent.etcdctl(["get", "stock"], at: [address]).output.contains("value of n1"))
        try await new.succeed(["wait-for", "machine:\(keeper.name)"])
        let timeout = row.revocation == .never ? "60" : "3"
        let met = try await new.ask(["wait-for", "machine:\(stolen.name)", "--timeout", timeout])
        #expect(met.status == (row.revocation == .never ? 0 : 1), "\(met.output)")
        #expect(try await new.ask(["audit"]).output.contains("token  open") == isOpen)
        let codes = try findingCodes(in: await new.ask(["doctor", "--json"]).output)
        #expect(!codes.contains("alarm"))
    }
}
