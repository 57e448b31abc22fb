import Configuration
import Cryptography
import MeshBase
import NetAddress
import Testing

// The example keys of wg(8).
private let privateKey = "yAnz5TF+lXXJte14tji3zlMNq+hd2rYUIgJBgB3fBmk="
private let firstPeer = "xTIBA5rboUvnH4htodjb6e697QjLERt1NAB4mZqp8Dg="
private let secondPeer = "TrMvSoP4jYQlY6RIzBgbssQqY3vxI2Pi+y71lOWWXX0="
private let presharedKey = "gN65BkIKy1eCE9pP1wdc8ROUtkHLF2PfAqYdyYBz6EA="

private func parse(_ text: String) throws(ConfigErrors) -> TunnelConfiguration {
    try TunnelConfiguration(parsing: Array(text.utf8), path: "t.conf")
}

/// Returns the errors in a file, as `line: message`.
private func outstandingProblems(_ text: String) -> [String] {
    do {
        _ = try parse(text)
        return []
    } catch {
        return error.problems.map { "\($0.line ?? 0): \($0.message)" }
    }
}

@Suite("A WireGuard configuration file")
struct TunnelConfigurationTests {
    private let whole = """
        # A comment, and keys in any case
        [Interface]
        PrivateKey = \(privateKey)
        listenport=51820
        Address = 10.9.0.1/24, fd00:9::1/64
        Address = 10.9.1.1
        MTU = 1380
        FwMark = 0xca6c

        [Peer]   # the first
        PublicKey = \(firstPeer)
        PresharedKey = \(presharedKey)
        AllowedIPs = 10.9.0.2/32,fd00:9::2/128 , 192.168.7.9/24
        Endpoint = vpn.example.org:51820
        PersistentKeepalive = 25
        [Peer]
        PublicKey = \(secondPeer)
        AllowedIPs =
        AllowedIPs = 10.9.0.3
        Endpoint = [fd00:1::7]:4000
        PersistentKeepalive = off
        """

    @Test("Every setting is parsed")
    func everySettingIsRead() throws {
        let parsed = try parse(whole)
        #expect(parsed.listenPort == 51820)
        #expect(parsed.firewallMark == 0xCA6C)
        #expect(parsed.mtu == 1380)
        #expect(
            parsed.addresses.map(\.description) == ["10.9.0.1/24", "fd00:9::1/64", "10.9.1.1/32"])
        #expect(parsed.privateKey.secret.exposedCopy() == [UInt8](base64: privateKey))
        #expect(parsed.peers.count == 2)
        let (first, second) = (parsed.peers[0], parsed.peers[1])
        #expect(first.publicKey.description == firstPeer)
        #expect(first.presharedKey?.exposedCopy() == [UInt8](base64: presharedKey))
        #expect(
            first.allowedIPs.map(\.description) == [
                "10.9.0.2/32", "fd00:9::2/128", "192.168.7.0/24",
            ])
        #expect(first.endpoint == HostAndPort(host: "vpn.example.org", port: 51820))
        #expect(first.persistentKeepalive == .seconds(25))
        #expect(second.presharedKey == nil)
        #expect(second.endpoint?.description == "[fd00:1::7]:4000")
        #expect(second.persistentKeepalive == nil)
        #expect(second.allowedIPs.map(\.description) == ["10.9.0.3/32"])
    }

    @Test("CRLF line endings are accepted")
    func acceptsCRLF() throws {
        let parsed = try parse(whole.split(separator: "\n").joined(separator: "\r\n"))
        #expect(parsed.peers.count == 2)
        #expect(parsed.mtu == 1380)
    }

    @Test("Omitted settings get their defaults")
    func omittedSettingsUseDefaults() throws {
        let parsed = try parse("[Interface]\nPrivateKey = \(privateKey)\n")
        #expect(parsed.listenPort == 0)
        #expect(parsed.firewallMark == 0)
        #expect(parsed.mtu == nil)
        #expect(parsed.addresses.isEmpty)
        #expect(parsed.peers.isEmpty)
        let zeros = [UInt8](repeating: 0, count: 32).base64
        let peer = "[Peer]\nPublicKey = \(firstPeer)\nPresharedKey = \(zeros)\n"
        let withPeer = try parse("[Interface]\nPrivateKey = \(privateKey)\n\(peer)")
        #expect(withPeer.peers[0].presharedKey == nil)
    }

    @Test("Every error is reported with its line number")
    func everyErrorHasLineNumber() {
        let found = outstandingProblems(
            """
            MTU = 1400
            [Interface]
            ListenPort = 70000
            Address = 10.9.0.1/33
            MTU = 12
            DNS = no name server
            FwMark = -1
            Table = none
            Jc = 4
            no pair
            [Peers]
            PublicKey = ignored
            [Peer]
            AllowedIPs = 10.0.0.0/8, nonsense
            Endpoint = host
            PersistentKeepalive = 70000
            [Peer]
            PublicKey = \(firstPeer)=
            """)
        #expect(
            found == [
                #"1: "MTU" appears before the first section"#,
                "2: [Interface] has no PrivateKey",
                #"3: ListenPort: "70000" is not a port"#,
                #"4: Address: "10.9.0.1/33" is not a list of addresses"#,
                #"5: MTU: "12" is not an MTU"#,
                #"6: DNS: "no name server" is not a list of DNS servers and domains"#,
                #"7: FwMark: "-1" is not a firewall mark"#,
                #"8: Table: "none" is not a routing table"#,
                #"9: unknown key "Jc" in this section"#,
                "10: invalid syntax",
                #"11: unknown section "[Peers]""#,
                "13: [Peer] has no PublicKey",
                #"14: AllowedIPs: "10.0.0.0/8, nonsense" is not a list of prefixes"#,
                #"15: Endpoint: "host" is not a host and port"#,
                #"16: PersistentKeepalive: "70000" is not an interval"#,
                "18: PublicKey: the value is not a 32-byte key in base64",
            ])
    }

    @Test("Conflicts between settings and sections are detected")
    func conflictsBetweenSectionsAreFound() {
        let own = StaticPrivateKey(SecretBytes(copying: [UInt8](base64: privateKey) ?? []))
        let found = outstandingProblems(
            """
            [Interface]
            PrivateKey = \(privateKey)
            Address = fd00::1/64
            MTU = 1000
            [Peer]
            PublicKey = \(own.publicKey)
            """)
        #expect(
            found == [
                "4: an IPv6 address needs an MTU of at least 1280",
                "6: this is the interface's own public key",
            ])
        #expect(outstandingProblems("") == ["1: the [Interface] section is missing"])
    }

    @Test("wg-quick's DNS, Table and hook settings are parsed")
    func parsesWgQuickSettings() throws {
        let parsed = try parse(
            """
            [Interface]
            PrivateKey = \(privateKey)
            Address = 10.9.0.2/255.255.255.0,
            DNS = 10.9.0.1, fd09::1
            DNS = corp.example
            MTU = 1380
            MTU = 0
            SaveConfig = true
            ExcludedApplications = com.example.bank
            PreUp =
            PostUp = iptables -A FORWARD -i %i -j ACCEPT; echo up
            PostUp = echo again
            PreDown = echo down # why not
            ; a note
            """)
        #expect(parsed.addresses.map(\.description) == ["10.9.0.2/24"])
        #expect(parsed.nameServers.map(\.description) == ["10.9.0.1", "fd09::1"])
        #expect(parsed.searchDomains == ["corp.example"])
        #expect(parsed.mtu == nil && parsed.routing == .automatic)
        #expect(
            parsed.hooks.postUp == ["iptables -A FORWARD -i %i -j ACCEPT; echo up", "echo again"])
        #expect(parsed.hooks.preUp.isEmpty && parsed.hooks.preDown == ["echo down"])
        for (text, table) in [
            ("", TunnelRouting.automatic), ("auto", .automatic), ("off", .off),
            ("main", .table(254)),
            ("1234", .table(1234)),
        ] {
            let file = "[Interface]\nPrivateKey = \(privateKey)\nTable = \(text)\n"
            #expect(try parse(file).routing == table)
        }
    }

    /// wg(8) applies the sections in order.
    @Test("Later settings of a peer override earlier ones")
    func laterPeerSettingsOverride() throws {
        let parsed = try parse(
            """
            [Interface]
            PrivateKey = \(privateKey)
            [Peer]
            PublicKey = \(firstPeer)
            PresharedKey =
            AllowedIPs = 10.0.0.0/24, 10.1.0.0/24
            Endpoint = 192.0.2.1:1
            Endpoint = 192.0.2.1:2
            [Peer]
            PublicKey = \(secondPeer)
            AllowedIPs = 10.0.0.7/24, 10.2.0.0/255.255.0.0
            [Peer]
            PublicKey = \(firstPeer)
            AllowedIPs = 10.3.0.0/24, 10.3.0.0/24,
            """)
        #expect(parsed.peers.map(\.publicKey.description) == [firstPeer, secondPeer])
        #expect(parsed.peers[0].allowedIPs.map(\.description) == ["10.3.0.0/24"])
        #expect(parsed.peers[0].endpoint?.port == 2)
        #expect(
            parsed.peers[1].allowedIPs.map(\.description) == ["10.0.0.0/24", "10.2.0.0/16"])
    }

    @Test(
        "Prefixes that contain a peer's endpoint use a separate routing table",
        arguments: [
            ("0.0.0.0/0, 10.1.0.0/16", "", ["0.0.0.0/0"], 51_820, true),
            ("0.0.0.0/1, 128.0.0.0/1", "", ["128.0.0.0/1"], 51_820, true),
            ("10.0.0.0/8", "FwMark = 7", [], 7, false),
            ("192.0.0.0/8, ::/0", "FwMark = 7", ["192.0.0.0/8", "::/0"], 7, true),
            ("0.0.0.0/0", "Table = off", [], 0, false),
            ("0.0.0.0/0, 10.1.0.0/16", "Table = 9", ["0.0.0.0/0", "10.1.0.0/16"], 0, false),
        ] as [(String, String, [String], UInt32, Bool)])
    func endpointPrefixesUseSeparateTable(
        blocks: String, line: String, others: [String], mark: UInt32, hasRules: Bool
    ) throws {
        let parsed = try parse(
            """
            [Interface]
            PrivateKey = \(privateKey)
            \(line)
            [Peer]
            PublicKey = \(firstPeer)
            AllowedIPs = \(blocks)
            """)
        let endpoint = try #require(IPAddress("192.0.2.1"))
        let routes = TunnelRoutes(parsed, endpoints: [endpoint])
        #expect(routes.others.map(\.description) == others)
        let all = Set(parsed.peers[0].allowedIPs)
        #expect(
            Set(routes.main) == (parsed.routing == .off ? [] : all.subtracting(routes.others)))
        #expect(routes.mark == mark && routes.hasRules == hasRules)
    }

    @Test("An invalid key is never echoed")
    func invalidKeyIsNotEchoed() {
        let almost = String(privateKey.dropLast(2))
        let text =
            "[Interface]\nPrivateKey = \(almost)\n[Peer]\nPublicKey = \(firstPeer)\n"
            + "PresharedKey = \(almost)x\n"
        do {
            _ = try parse(text)
            Issue.record("a short key was accepted")
        } catch {
            #expect(error.problems.map(\.line) == [2, 5])
            #expect(!error.description.contains(almost.prefix(8)))
        }
        #expect(!"\(String(describing: try? parse(whole)))".contains(privateKey.prefix(8)))
    }

    /// A missing line break, `=` or key name puts the secret in an unexpected position.
    @Test(
        "A misplaced private key is redacted from errors",
        arguments: [
            "[Interface] PrivateKey = KEY Address = 10.9.0.2/24\n",
            "[Interface]\nPrivateKey: KEY\n",
            "[Interface]\nPrivateKey KEY\n", "[Interface]\nKEY\n", "[Interface]\nAddress = KEY\n",
            "[Interface]\nMTU = 1400 PrivateKey=KEY\n", "[KEY]\n", "KEY = 1\n",
            "[Interface]\nPrivateKey = KEY\n[Peer]\nPublicKey = xKEY\nEndpoint = KEY:1\n",
        ])
    func misplacedKeyIsRedacted(text: String) {
        let found = outstandingProblems(text.replacing("KEY", with: privateKey))
        #expect(!found.isEmpty)
        for start in stride(from: 0, to: 40, by: 8) {
            let part = privateKey.dropFirst(start).prefix(8)
            #expect(!found.contains { $0.contains(part) }, "\(found)")
        }
    }

    @Test("UTF-16, byte order marks, Latin-1 comments and unusual whitespace are accepted")
    func acceptsOtherTextEncodings() throws {
        let text = whole + "\n"
        let utf16 = ("\u{FEFF}" + text).utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] }
        var latin1 = Array(text.utf8)
        latin1.insert(contentsOf: [35, 0xFC, 10], at: 0)
        for bytes in [
            utf16, latin1, Array(("\u{FEFF}" + text).utf8),
            Array(text.replacing("\n", with: "\r").utf8),
            Array(text.replacing(" = ", with: "\u{A0}=\u{200B}").utf8),
        ] {
            let parsed = try TunnelConfiguration(parsing: bytes, path: "t.conf")
            #expect(parsed.peers.count == 2 && parsed.mtu == 1380)
        }
    }

    @Test("Random or oversized input produces a bounded list of errors")
    func hostileFilesYieldBoundedErrors() {
        var random = SeededGenerator(seed: 7)
        for length in 0..<200 {
            let bytes = random.bytes(length)
            #expect(throws: ConfigErrors.self) {
                try TunnelConfiguration(parsing: bytes, path: "t.conf")
            }
        }
        let endless = String(repeating: "[Peer]\n", count: 5000)
        #expect(
            outstandingProblems("[Interface]\nPrivateKey = \(privateKey)\n" + endless).count == 100)
        let huge = [UInt8](repeating: 35, count: TunnelConfiguration.sizeLimit + 1)
        #expect(throws: ConfigErrors.self) {
            try TunnelConfiguration(parsing: huge, path: "t.conf")
        }
    }
}
