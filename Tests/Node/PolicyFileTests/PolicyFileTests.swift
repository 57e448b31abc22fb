import AccessPolicy
import Foundation
import MeshBase
import MeshNode
import NetAddress
import PolicyFile
import Testing

@Suite("Policy files")
struct PolicyFileTests {
    @Test("Every section resolves to keys")
    func sections() throws {
        let file = try parse(Site.policy)
        let policy = file.policy
        #expect(policy.groups["nodes"] == [Site.id("alpha"), Site.id("beta")])
        #expect(policy.groups["sensors"] == [])
        #expect(policy.servers == [.group("nodes")] && policy.agents == [.group("nodes")])
        #expect(policy.exits == [.machine(Site.id("beta"))])
        #expect(
            policy.networks["plant"]?.ranges.map(\.description) == ["192.168.7.0/24", "fd07::/64"])
        #expect(
            policy.guests == [
                Site.phone: .init(groups: ["admins"], via: [.machine(Site.id("alpha"))])
            ])
        #expect(
            policy.rules[0]
                == AccessRule(
                    from: [.group("admins")], to: [.group("nodes"), .network("plant")],
                    allow: [.tcp(22...22), .tcp(6443...6443), .ping], line: 13))
        #expect(file.passedTests == 3 && file.warnings.isEmpty)
    }

    @Test(
        "Services are accepted as other rule files write them",
        arguments: [
            ("tcp/80,443", "tcp/80 tcp/443"),
            ("[tcp/80,443, udp/53, 67-68]", "tcp/80 tcp/443 udp/53 udp/67-68"),
            ("53", "tcp/53 udp/53"), ("tcp+udp/53", "tcp/53 udp/53"), ("any", "all"),
            ("[22/tcp, 'udp:*']", "tcp/22 udp"),
        ])
    func foreignServices(text: String, expected: String) throws {
        let rule = try parse("rules: [{from: any, allow: \(text), to: alpha}]").policy.rules[0]
        #expect(
            rule.allow.map(\.description).joined(separator: " ") == expected
                && rule.from == [.everyone])
    }

    @Test(
        "An unknown machine may have been revoked, and only a likely misspelling gets a suggestion",
        arguments: [("zeta", true), ("btea", true), ("bert", false)])
    func unknownMachine(name: String, isMisspelling: Bool) throws {
        let error = try #require(errors(in: "groups: {admins: [\(name)]}\nrules: []").first)
        #expect(error.contains("did you mean beta?") == isMisspelling, "\(error)")
        #expect(error.contains("revoked"))
    }

    @Test("An address or a prefix as a destination allows only that range")
    func addressDestination() throws {
        let file = try parse(
            """
            networks: {plant: {range: 192.168.7.0/24, via: alpha}}
            rules: [{from: laptop, to: [192.168.7.9, 192.168.7.64/26], allow: ping}]
            tests:
              - {from: laptop, to: [192.168.7.9, 192.168.7.64/27], allow: ping}
              - {from: laptop, to: 192.168.7.10, deny: ping}
            """)
        #expect(file.passedTests == 2 && file.warnings.isEmpty)
        #expect(
            try parse(file.explainer.scope.text(of: file.policy)).policy.networks
                == file.policy.networks)
    }

    @Test(
        "An ambiguous port, and a name that no machine can have, are errors even without a node",
        arguments: [
            "to: a, allow: [53, tcp/22]", "to: 'tag:web', allow: ping", "to: a b, allow: ping",
            "to: 10.0.0.256, allow: ping",
        ])
    func impossibleValues(fields: String) {
        #expect(errors(in: "rules: [{from: everyone, \(fields)}]", roster: nil).count == 1)
    }

    @Test("A reinstalled machine's name is an error that shows how to remove the old identity")
    func reinstalled() {
        var roster = Site.roster
        (roster.requestedNames[Site.id("stray").bytes], roster.offline) = (
            "laptop", [Site.id("laptop")]
        )
        #expect(
            errors(in: Site.policy, roster: roster).first?.contains("forget \(Site.id("laptop"))")
                == true)
    }

    @Test("A machine that was renamed in a hostname conflict is written with its ID")
    func temporaryName() {
        var roster = Site.roster
        let id = Site.id("stray")
        roster.names[id.bytes] = "laptop-d66ea5"
        roster.requestedNames[id.bytes] = "laptop"
        #expect(PolicyScope(roster).name(of: .machine(id)) == "\(id)")
    }

    @Test("Line endings, encodings, case and pasted spaces do not change the policy")
    func textFormattingDoesNotChangePolicy() throws {
        let text = Site.policy
        let utf16: [UInt8] =
            [0xFF, 0xFE] + text.utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] }
        let variants: [String] = [
            "\u{FEFF}" + text.replacing("\n", with: "\r\n"), text.replacing("\n", with: "  \r"),
            text.replacing(" ", with: "\u{A0}"), text + "---\n", text + "```\n",
            "  " + text.replacing("\n", with: "\n  "),
            text.replacing("alpha", with: "Alpha").replacing("nodes", with: "NODES")
                .replacing("tcp", with: "TCP"),
            text.replacing("[tcp/22, tcp/6443, ping]", with: "'tcp/22, tcp/6443, ping'"),
        ]
        for bytes in variants.map({ Array($0.utf8) }) + [utf16] {
            let file = try PolicyFile(bytes, path: "p.yaml", roster: Site.roster)
            #expect(file.content == (try parse(text)).content)
        }
    }

    @Test("All errors are reported together, each with its line and a fix")
    func allErrors() {
        let text = """
            groups:
              admins: [labtop]
              internet: []
            networks:
              plant: {range: 192.168.7.1/24, via: [internet]}
            rules:
              - {from: admin, to: alpha, allow: [22, 53/udp, tcp/0]}
              - {from: admins, to: 10.1.0.2, alow: [ping]}
              - {from: admins, to: alpha, beta, allow: ping}
              - {from: phone, to: [], allow: all}
              - {from: admins, to: alpha}
            """
        let expected: [(line: Int, text: String)] = [
            (2, "no machine is named \"labtop\"; did you mean laptop?"),
            (3, "the name internet is already in use"), (5, "did you mean 192.168.7.0/24?"),
            (5, "internet is not a machine"), (7, "did you mean admins?"),
            (7, "is ambiguous"), (7, "ports from 1 to 65535"),
            (8, "did you mean allow?"), (8, "is the address of alpha"),
            (9, "write several values as [A, B]"), (10, "under guests"), (10, "\"to\" is empty"),
            (11, "a rule has no \"allow\""),
        ]
        let found = errors(in: text)
        #expect(found.count == expected.count, "\(found)")
        for (error, (line, part)) in zip(found, expected) {
            #expect(error.hasPrefix("p.yaml:\(line): ") && error.contains(part))
        }
    }

    @Test(
        "A file that is incomplete or could be misread is rejected",
        arguments: [
            ("# nothing\n", "the file is empty"), ("groups: {a: [alpha]}", "has no \"rules\""),
            ("rules: []\n---\nrules: []", "second document"), ("- a", "the file is a list"),
            ("rules: []\nrules: []", "duplicate key"), ("rules:\n\t- a", "not tabs"),
            ("rules: {from: alpha}", "start each item with a hyphen"),
            ("rules: [{from: alpha, to: beta, deny: all}]", "whatever no rule allows is denied"),
            ("groups: {a: [], A: []}\nrules: []", "already in use"),
            ("groups: {a: [], b: [a]}\nrules: []", "is not a machine"),
            ("guests: {tablet: {via: alpha}}\nrules: []", "no guest is named tablet"),
            ("rules: []\ntests: [{from: alpha, to: beta}]", "checks nothing"),
            ("networks: {a: {range: 10.1.0.2}}\nrules: []", "is the address of alpha"),
        ])
    func rejectsIncompleteOrAmbiguousFile(text: String, message: String) {
        #expect(errors(in: text).contains { $0.contains(message) }, "\(errors(in: text))")
    }

    @Test("A member cannot gain access by taking a machine's or a group's name")
    func impostors() throws {
        var roster = Site.roster
        roster.requestedNames[Site.id("stray").bytes] = "Laptop"
        let found = errors(in: Site.policy, roster: roster)
        #expect(found.count == 1 && found[0].contains("2 members match \"laptop\""), "\(found)")
        let byID = Site.policy.replacing("[laptop]", with: "[\(Site.id("laptop"))]")
        #expect(try parse(byID, roster: roster).content == parse(Site.policy).content)

        roster = Site.roster
        roster.names[Site.id("stray").bytes] = "admins"
        let file = try parse(Site.policy, roster: roster)
        #expect(file.content == (try parse(Site.policy)).content)
        #expect(file.explainer.scope.name(of: .machine(Site.id("stray"))) == "\(Site.id("stray"))")
    }

    @Test(
        "A test fails if any member or port contradicts it",
        arguments: [
            ("{from: sensors, to: alpha, allow: [tcp/22]}", "no rule allows tcp/22 from probe"),
            ("{from: everyone, to: alpha, deny: [tcp/8883]}", "test failed"),
            ("{from: probe, to: nodes, deny: [tcp/8000-9000]}", "a part of tcp/8000-9000"),
            ("{from: stray, to: plant, deny: [tcp/443]}", "rule 3 (line 15) allows"),
            ("{from: stray, to: plant, allow: [tcp/443]}", "no rule allows"),
            ("{from: nodes, to: nodes, deny: [tcp/22]}", "both have a cluster role"),
            ("{from: phone, to: 192.168.7.9, deny: [ping]}", "rule 1"),
        ])
    func failingTests(test: String, message: String) {
        let found = errors(in: Site.policy + "  - \(test)")
        #expect(
            found.count == 1 && found[0].hasPrefix("p.yaml:18: ") && found[0].contains(message),
            "\(found)")
    }

    @Test("Without a node, the tests run against the machines that the file mentions")
    func offline() throws {
        let guest = "  - {from: phone, to: beta, allow: [tcp/22]}"
        #expect(try parse(Site.policy + guest, roster: nil).passedTests == 4)
        #expect(
            errors(in: Site.policy + "  - {from: sensors, to: beta, allow: ping}", roster: nil)
                .count == 1)
        let typo = try parse(
            Site.policy.replacing("from: admins", with: "from: admin"), roster: nil)
        #expect(typo.warnings.map(\.message) == ["\"admin\" is assumed to be a machine"])
    }

    @Test("The printed policy can be applied again")
    func roundTrip() throws {
        let file = try parse(Site.policy)
        let copy = try parse(file.explainer.scope.text(of: file.policy))
        var policy = copy.policy
        for index in policy.rules.indices {
            policy.rules[index].line = file.policy.rules[index].line
        }
        #expect(policy == file.policy)
    }

    @Test("The changes show a hostname that has moved to another machine")
    func changes() throws {
        var roster = Site.roster
        roster.names[Site.id("laptop").bytes] = "old"
        roster.names[Site.id("stray").bytes] = "laptop"
        let old = try parse(Site.policy)
        let new = try parse(
            "\n" + Site.policy.replacing("allow: [tcp/443]", with: "allow: tcp"), roster: roster)
        #expect(
            PolicyScope.changes(
                from: old.policy, old.explainer.scope, to: new.policy, new.explainer.scope) == [
                    "- group admins: laptop (11111111)",
                    "- rule {from: everyone, to: [printer, internet], allow: [tcp/443]}",
                    "+ group admins: laptop (55555555)",
                    "+ rule {from: everyone, to: [printer, internet], allow: [tcp]}",
                ])
    }

    @Test(
        "An explanation names the matching rule, or a rule that would allow the request",
        arguments: [
            ("laptop alpha tcp/22", true, "rule 1 (line 13)"),
            ("10.1.0.4 beta tcp/8883", true, "rule 2"),
            ("phone plant ping", true, "rule 1"), ("stray 1.1.1.1 tcp/443", true, "rule 3"),
            ("stray alpha udp/53", true, "mesh DNS"),
            ("alpha alpha all", true, "within one machine"),
            ("probe alpha tcp/22", false, "{from: probe, to: alpha, allow: [tcp/22]}"),
            ("stray laptop ping", false, "{from: stray, to: laptop, allow: [ping]}"),
            ("laptop 172.16.0.1 tcp/443", false, "list 172.16.0.1 under networks"),
        ])
    func explanations(request: String, isAllowed: Bool, text: String) throws {
        let (explainer, words) = (
            try parse(Site.policy).explainer, request.split(separator: " ").map(String.init)
        )
        let result = explainer.explain(
            from: try explainer.parties(named: words[0]),
            to: try explainer.parties(named: words[1]),
            try AccessService(parsing: words[2]))
        #expect(result.isAllowed == isAllowed)
        #expect((result.fix ?? result.text).contains(text))
    }

    @Test("An unused mesh address is not explained as a missing network")
    func unusedMeshAddress() throws {
        var roster = Site.roster
        roster.addressRange = IPPrefix("10.1.0.0/16")
        let explainer = AccessExplainer(try parse(Site.policy).explainer.evaluator, roster: roster)
        let result = explainer.explain(
            from: try explainer.parties(named: "alpha"),
            to: try explainer.parties(named: "10.1.0.200"), .tcp(2380...2380))
        #expect(result.fix?.hasPrefix("no member has the address 10.1.0.200") == true)
    }
}
