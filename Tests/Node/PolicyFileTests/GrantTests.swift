import AccessPolicy
import PolicyFile
import Testing

@Suite("Grants, settings and Services in policy files")
struct GrantTests {
    private let text = """
        groups: {admins: [laptop], nodes: [alpha, beta]}
        rules:
          - {from: probe, to: svc/iot/mqtt, allow: [tcp/1883]}
          - {from: admins, to: svc/iot/*, allow: [all]}
        grants:
          - {from: admins, to: nodes, allow: [write, kubectl]}
          - {from: admins, to: everyone, allow: read}
        settings:
          everyone: {accept-routes: all, log-level: info}
          nodes: {log-level: debug}
        tests:
          - {from: probe, to: svc/iot/mqtt, allow: [tcp/1883], deny: [tcp/22]}
          - {from: probe, to: [svc/iot/db, svc/cluster-ips, alpha], deny: [tcp/1883]}
          - {from: laptop, to: svc/iot/db, allow: [tcp/5432]}
          - {from: laptop, to: svc/shop/db, deny: [tcp/5432]}
        """

    @Test("Grants add up, and the last setting for a machine wins")
    func evaluation() throws {
        let file = try parse(text)
        func machine(_ name: String) -> AccessEndpoint {
            file.explainer.endpoint(of: Site.id(name))
        }
        #expect(
            file.policy.access(of: machine("laptop"), to: machine("beta")) == [.write, .kubectl])
        #expect(file.policy.access(of: machine("laptop"), to: machine("stray")) == .read)
        #expect(file.policy.access(of: machine("beta"), to: machine("laptop")) == [])
        #expect(
            file.policy.options(for: machine("beta")) == [
                "accept-routes": ["all"], "log-level": ["debug"],
            ])
        #expect(file.policy.options(for: machine("stray"))["log-level"] == ["info"])
    }

    @Test("They survive encoding and printing")
    func roundTrips() throws {
        let file = try parse(text)
        #expect(try ResolvedPolicy(decoding: file.policy.encoded()) == file.policy)
        let copy = try parse(file.explainer.scope.text(of: file.policy)).policy
        #expect(copy.grants == file.policy.grants && copy.settings == file.policy.settings)
        #expect(copy.rules.map(\.to) == file.policy.rules.map(\.to))
    }

    @Test(
        "An invalid entry is rejected with its cause",
        arguments: [
            ("allow: read", "allow: root", "cannot be granted"),
            ("log-level: debug", "token: x", "a policy cannot set"),
            ("log-level: debug", "log-level: loud", "invalid value"),
            ("svc/iot/*", "svc/iot", "not a valid name for Services"),
        ])
    func invalidEntries(valid: String, invalid: String, message: String) {
        #expect(errors(in: text.replacing(valid, with: invalid)).first?.contains(message) == true)
    }
}
