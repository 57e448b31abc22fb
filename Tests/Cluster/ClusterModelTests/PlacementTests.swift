import ClusterModel
import MeshBase
import NetAddress
import Testing

@Suite("Sites and server placement") struct PlacementTests {
    /// Machines whose site is the first letter of their name. All sites use the same private subnet.
    private struct Layout {
        var state: Roster = Roster(node: id("a1"))

        init(servers: [String], agents: [String] = []) {
            for name in servers + agents {
                state.machines[id(name)] = .init(
                    name: name, role: servers.contains(name) ? .server : .agent,
                    joinStatus: ClusterJoinStatus(preference: .auto))
                self[name].publicAddress = .v4(0x2D12_0000 + UInt32(name.utf8.first ?? 0))
                self[name].networks = [IPPrefix("192.168.1.0/24")].compactMap { $0 }
            }
            state.members = servers.map { .init(name: $0, node: id($0)) }
        }

        subscript(name: String) -> SiteFact {
            get { state.siteFacts[id(name)] ?? SiteFact(preference: .auto) }
            set { state.siteFacts[id(name)] = newValue }
        }

        var issues: [PlacementReport.Issue] { state.placement.issues }

        func sites(_ names: String...) -> [String?] { names.map { state.placement.sites[id($0)] } }
    }

    @Test("The public address separates sites that use the same private subnet")
    func sitesByPublicAddress() {
        var layout = Layout(servers: ["a1", "a2", "b1"], agents: ["a3"])
        layout["a3"].publicAddress = nil
        #expect(
            layout.sites("a1", "a2", "a3", "b1") == ["site-a1", "site-a1", "site-a1", "site-b1"])
        layout["a2"].name = "Rack_2"
        #expect(layout.sites("a1", "a2") == ["site-a1", "Rack_2"])
    }

    @Test("Machines on one LAN share a site despite different public addresses, until one moves")
    func sitesByLAN() {
        var layout = Layout(servers: ["a1", "b1"])
        layout["b1"].lanPeers = [id("a1")]
        #expect(layout.sites("b1") == ["site-a1"])
        layout["a1"].networks = []
        #expect(layout.sites("b1") == ["site-b1"])
    }

    @Test("One site, one server, or a server at each of three sites gives no finding")
    func noPlacementFinding() {
        #expect(Layout(servers: ["a1", "a2", "a3"], agents: ["a4"]).issues.isEmpty)
        #expect(Layout(servers: ["a1", "b1", "c1"], agents: ["a2"]).issues.isEmpty)
        var single = Layout(servers: ["a1"], agents: ["b1"])
        single.state.serverLimit = 1
        #expect(single.issues.isEmpty)
    }

    @Test("The advice avoids relayed, slow, metered and fixed agents")
    func adviceSelectsAgents() throws {
        var layout = Layout(
            servers: ["a1", "a2", "a3"], agents: ["b1", "c1", "d1", "e1", "f1", "f2", "g1"])
        layout["b1"].nat = .symmetric
        layout["c1"].links[id("a1")] = .init(isRelayed: false, milliseconds: 200)
        layout["d1"].isUnsuitable = true
        layout["e1"].preference = .agent
        let finding = try #require(layout.state.placement.findings.first)
        #expect(finding.text.contains("site-a1, which has 3 of 3 servers (a1, a2, a3)"))
        #expect(finding.remedy.text.contains("cluster move --from a3 --to f1 --from a2 --to g1`"))
    }

    @Test("With two sites, the finding names the critical one and suggests no move")
    func twoSites() {
        let layout = Layout(servers: ["a1", "a2", "b1"], agents: ["b2"])
        #expect(layout.issues == [.criticalSite("site-a1")])
        #expect(layout.state.placement.moves.isEmpty)
    }

    @Test("A relay or its site is critical only if the majority has no other relay")
    func criticalRelay() {
        let servers = ["a1", "b1", "c1"]
        var layout = Layout(servers: servers, agents: ["p1", "p2", "q1"])
        let cases: [([String], [PlacementReport.Issue])] = [
            (["p1"], [.criticalRelay(id("p1"))]), (["p1", "p2"], [.criticalSite("site-p1")]),
            (["p1", "q1"], []),
        ]
        for (relays, expected) in cases {
            for name in servers {
                layout[name].nat = .symmetric
                layout[name].relays = relays.map(id)
            }
            #expect(layout.issues == expected)
        }
    }

    @Test("A relay that leads only to a server that is down is not reported as critical")
    func relayToAbsentServer() {
        var layout = Layout(servers: ["a1", "b1", "c1"])
        layout["a1"].nat = .open
        for name in ["b1", "c1"] {
            layout[name].nat = .symmetric
            layout[name].relays = [id("a1")]
        }
        #expect(layout.issues.contains(.criticalRelay(id("a1"))))
        layout.state.machines[id("c1")]?.presence = .silent
        #expect(!layout.issues.contains(.criticalRelay(id("a1"))))
    }

    @Test("A free slot goes to a new site, or to the lowest ID if an agent runs an earlier release")
    func promotionPrefersNewSite() {
        var layout = Layout(servers: ["a1", "b1"], agents: ["a2", "b2", "c1"])
        #expect(layout.state.agentPromotion == .promotionCandidate(id("c1")))
        layout.state.siteFacts[id("b2")] = nil
        #expect(layout.state.agentPromotion == .promotionCandidate(id("a2")))
    }

    @Test("A site fact keeps its fields, skips later ones, and rejects truncation and bad names")
    func siteFactEncoding() throws {
        var fact = Layout(servers: ["a1"])["a1"]
        (fact.name, fact.nat, fact.lanPeers, fact.relays) = ("x", .open, [id("a2")], [id("p1")])
        fact.links[id("b1")] = .init(isRelayed: true, milliseconds: 300)
        fact.hasLeftCluster = true
        #expect(try SiteFact(decoding: fact.encoded + [7]) == fact)
        for count in 0..<fact.encoded.count {
            #expect((try? SiteFact(decoding: Array(fact.encoded.prefix(count)))) == nil)
        }
        for name in ["-a", "a b", "a\u{1B}b", "é", String(repeating: "a", count: 64)] {
            fact.name = name
            #expect((try? SiteFact(decoding: fact.encoded)) == nil)
        }
    }
}

private func id(_ name: String) -> NodeID {
    NodeID(Bytes32(Array((Array(name.utf8) + repeatElement(0, count: 32)).prefix(32))) ?? .zero)
}
