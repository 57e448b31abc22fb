import Configuration
import Testing

@Suite("Option names and values")
struct OptionSpellingTests {
    /// Resolves one value as a flag, an environment variable and a key.
    private func configs(_ option: NodeOption, _ value: String) throws -> [DaemonOptions] {
        var flags: [NodeOption: [String]] = [:]
        if option == .exitFallback { flags[.exitNode] = ["rita"] }
        if option == .role || option == .initSystem { flags[.cluster] = ["k3s"] }
        return [
            try resolve(flags: flags.merging([option: [value]]) { $1 }),
            try resolve(environment: [option.environmentNames[0]: value], flags: flags),
            try resolve(file: "\(option.rawValue): \(value)", flags: flags),
        ]
    }

    @Test(
        "Enumerated values are case-insensitive in every source",
        arguments: [
            (NodeOption.interface, "none"), (.dht, "private"), (.mdns, "false"), (.dns, "off"),
            (.dnsClient, "none"), (.dnsClient, "containers"), (.dnsIntegration, "resolvconf"),
            (.api, "off"), (.relay, "unlimited"), (.relayTLS, "on"), (.portMapping, "auto"),
            (.birthdayPunching, "on"), (.acceptRoutes, "all"), (.routeMasquerade, "off"),
            (.exitNode, "off"), (.exitFallback, "direct"), (.proxy, "off"),
            (.packetCipher, "ipsec-mb"), (.cluster, "k3s"), (.cluster, "none"), (.role, "agent"),
            (.initSystem, "openrc"), (.logLevel, "debug"), (.logLevel, "warn"),
        ])
    func letterCase(_ option: NodeOption, _ value: String) throws {
        let expected = try configs(option, value)
        #expect(try configs(option, value.uppercased()) == expected)
        #expect(try configs(option, value.prefix(1).uppercased() + value.dropFirst()) == expected)
    }

    @Test("Names, paths, rates and tokens keep their case")
    func caseSensitiveValues() throws {
        let config = try resolve(flags: [
            .interface: ["Mesh0"], .cluster: ["EXEC:/Opt/Store"], .api: ["UNIX:/Run/A.sock"],
            .token: ["AbC"], .relay: ["8M"],
        ])
        #expect(config.interfaceName == "Mesh0" && config.token?.text == "AbC")
        #expect(config.clusterKind.path == "/Opt/Store")
        #expect(config.api == .unix(path: "/Run/A.sock"))
        #expect(config.relay == .limited(bytesPerSecond: 1_000_000))
        #expect(problems(flags: [.role: ["Boss"]]).first?.contains("\"Boss\"") == true)
    }

    @Test("A stored file may have founding-log for bootstrap-log")
    func bootstrapLogAlias() throws {
        for key in ["bootstrap-log", "founding-log"] {
            #expect(try resolve(file: "\(key): /log").bootstrapLog == "/log")
        }
        let both = problems(file: "bootstrap-log: /a\nfounding-log: /b")
        #expect(both.count == 1 && both[0].contains("are the same option"))
    }

    @Test("Every help text ends with the default")
    func helpTexts() {
        for option in NodeOption.allCases where !option.help.isEmpty {
            #expect(option.help.contains(". (default: ") && option.help.hasSuffix(")"))
        }
    }
}
