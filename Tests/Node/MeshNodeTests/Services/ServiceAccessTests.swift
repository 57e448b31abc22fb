import AccessPolicy
import AdminLog
import Cryptography
import DNS
import Ledger
import MeshBase
import MeshNode
import NetAddress
import Simulator
import Testing

private func service(_ name: String, at host: UInt32, aliases: [String] = []) -> MeshService {
    var service = MeshService(kind: .balanced, namespace: "n", name: name)
    service.prefixes = [IPPrefix(host: .v4(0x0A01_F000 + host))]
    service.aliases = aliases
    service.ports = [.init(name: "http", isUDP: false, number: 80, nodePort: 30_080)]
    return service
}

@Suite("Which NodePorts are closed")
struct NodePortRuleTests {
    @Test("Only a Service that the mesh alone serves has closed NodePorts")
    func rule() {
        var web = service("web", at: 1)
        web.ports.append(.init(name: "plain", isUDP: true, number: 53))
        func closed(_ exposure: MeshService.Exposure) -> [[UInt16]] {
            web.exposure = exposure
            return [false, true].map { web.closedNodePorts(byDefault: $0).map(\.nodePort) }
        }
        #expect(closed([]) == [[], [30_080]])
        #expect(closed(.restrictedSources) == [[30_080], [30_080]])
        #expect(closed([.restrictedSources, .otherBalancer]) == [[], []])
    }
}

@Suite("The names and ports of Services in a simulated cluster")
struct ServiceAccessTests {
    private let world: Simulation
    private let server: Int = 0
    private let agent: Int = 1
    private let foreign = IPAddress.v4(0xC0A8_4D05)

    init() throws {
        var options = SimulationOptions(seed: 3, machines: 2)
        (options.namesFounder, options.agents) = (true, 1)
        let world = Simulation(options: options)
        let hasFormed = world.run(until: world.now + .seconds(180)) { $0.clusterMembers == (1, 1) }
        try #require(hasFormed, "\(world.traceTail(20))")
        world.run(until: world.now + .seconds(5))
        self.world = world
    }

    private func node(_ index: Int) throws -> Node { try #require(world.node(of: index)) }

    private func publish(_ services: [MeshService]) {
        _ = world.perform(on: server) { $0.publish(services: services) }
        world.run(until: world.now + .seconds(3))
    }

    private func add(_ name: String, _ type: String = "A", _ data: String = "192.168.77.5") throws {
        _ = try world.perform(on: agent) {
            try $0.publish(name: name, type: type, data: data, ttl: nil)
        }
    }

    private func resolve(_ name: String) throws -> [IPAddress] {
        try node(server).names.addresses(ofName: name)
    }

    private func apply(_ rules: [AccessRule]) throws {
        let first = try node(server)
        let policy = ResolvedPolicy(
            rules: rules, servers: [.machine(try #require(world.nodeID(of: server)))])
        let command = try AdminSigner(
            key: world.rootKey, meshID: first.configuration.token.meshID,
            state: first.adminLog.state, now: world.clock(of: server).wall
        ).setPolicy(policy.encoded())
        _ = world.perform(on: server) { $0.trust.submit(command, &$0.context) }
        world.run(until: world.now + .seconds(3))
    }

    @Test("No record of a member replaces or adds to a name of the cluster")
    func records() throws {
        let taken = ["shop", "x.apps", "a.b.apps", "*.apps", "web.n.svc", "other.n.svc"]
        for name in taken + ["*", "/.*/", "printer"] { try add(name) }
        try add("wiki", "CNAME", "example.org.")
        try add("_http._tcp.shop", "SRV", "0 0 80 printer")
        let web = service("web", at: 1, aliases: ["shop", "wiki", "*.apps"])
        publish([web])
        for name in taken.dropLast() + ["wiki", "b.apps"] {
            #expect(try resolve(name) == web.addresses, "\(name)")
        }
        #expect(try resolve("other.n.svc") == [] && resolve("x.m.svc") == [])
        #expect(try resolve("printer") == [foreign] && resolve("unknown") == [foreign])
        let listed = try node(server).records.nameRecords
        #expect(listed.filter(\.isServed).map(\.name) == ["*", "/.*/", "printer"])
        #expect(listed.allSatisfy { $0.isServed == ($0.shadowedBy == nil) })
        #expect(throws: NameProblem.reserved("shop", owner: "svc/n/web")) { try add("Shop") }
        #expect(throws: NameProblem.self) { try add("y.apps", "TXT", "a") }

        publish([])
        #expect(try resolve("shop") == [foreign])
    }

    @Test("Only a server's hostname wins over a name of the cluster, and api stays reserved")
    func hostnames() throws {
        let web = service("web", at: 1, aliases: ["n0", "n1", "api", "shop"])
        publish([web])
        let own = try #require(try node(server).ipv4)
        _ = try world.perform(on: agent) {
            try $0.records.put(
                bucket: "dns", key: "api", value: Array("A 192.168.77.5".utf8), &$0.context)
        }
        world.run(until: world.now + .seconds(3))
        #expect(try resolve("n\(agent)") == web.addresses)
        #expect(try resolve("n\(server)").first == own && resolve("api") == [own])
        #expect(try node(server).findings.nameConflicts.map(\.level) == [.note, .note])
        #expect(try node(agent).findings.nameConflicts.count { $0.level == .problem } == 1)
        let key = StaticPrivateKey(SecretBytes(Bytes32(word0: 9, word1: 9, word2: 9, word3: 9)))
            .publicKey
        #expect(throws: GuestProblem.self) {
            try world.perform(on: agent) { try $0.addGuest("shop", key: key) }
        }
    }

    @Test("The zone's wildcard resolves only unknown names of one label")
    func wildcard() throws {
        for name in ["printer", "*"] { try add(name) }
        let web = service("web", at: 1, aliases: ["*"])
        publish([web])
        #expect(try resolve("anything") == web.addresses && resolve("printer") == [foreign])
        for name in ["example.com", "a.b.c", "x.printer", "wpad", "localhost", "_ldap"] {
            #expect(try resolve(name) == [], "\(name)")
        }
        let addresses = try resolve("n\(agent)")
        world.shutDown(agent)
        world.run(until: world.now + .seconds(30))
        #expect(addresses != web.addresses && !addresses.isEmpty)
        #expect(try resolve("n\(agent)") == addresses, "an offline machine")
    }

    @Test("DNS reveals nothing about a Service that the policy hides, even at a shared address")
    func hiddenServices() throws {
        var db = service("db", at: 1)
        db.ports = [.init(name: "http", isUDP: false, number: 81)]
        publish([service("web", at: 1), db, service("far", at: 2)])
        try apply([AccessRule(from: [.everyone], to: [.network("svc/n/web")], allow: [.all])])
        let (responder, client) = (try node(server), try node(agent).ipv4)
        let table = responder.names.filtered(by: responder.packetFilter(), at: responder.ipv6)
        func ask(_ name: String, _ type: RecordType) throws -> NameAnswer {
            let name = try #require(DNSName(name))
            return try #require(table.answer(DNSQuestion(name, type), for: client))
        }
        let zone = responder.configuration.zone
        for name in ["web", "db", "far"] {
            for prefix in ["", "_tcp.", "_http._tcp."] {
                let code = try ask("\(prefix)\(name).n.svc.\(zone)", .srv).code
                #expect(code == (name == "web" ? .noError : .nameError), "\(prefix)\(name)")
            }
        }
        let web = try #require(DNSName("web.n.svc.\(zone)"))
        #expect(try ask("1.240.1.10.in-addr.arpa", .ptr).answers.map(\.data) == [.ptr(web)])
        #expect(try ask("2.240.1.10.in-addr.arpa", .ptr).code == .nameError)
    }

    @Test("A cluster machine accepts a Service's packets although it is not ready")
    func drainedMachine() throws {
        var web = service("web", at: 1)
        web.machines = [try #require(world.nodeID(of: agent)).bytes.prefix64]
        publish([web])
        try apply([])
        #expect(try node(server).packetFilter()?.directory.services.map(\.isLocal) == [true])
    }

    @Test("A new cluster closes NodePorts, also from the first moment after a restart")
    func restart() throws {
        publish([service("web", at: 1)])
        world.run(until: world.now + .seconds(10))
        world.split([agent])
        for index in [agent, server] {
            #expect(try node(index).portsWithClosedNodePorts.map(\.nodePort) == [30_080])
        }
        for index in [agent, server] { world.crash(index, downTime: .seconds(1)) }
        var seen: Set<[UInt16]> = []
        _ = world.run(until: world.now + .seconds(30)) { world in
            for node in [0, 1].compactMap({ world.node(of: $0) }) {
                seen.insert(node.portsWithClosedNodePorts.map(\.nodePort))
            }
            return false
        }
        #expect(seen == [[30_080]])
    }
}
