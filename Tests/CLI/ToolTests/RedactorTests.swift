import MeshBase
import Pairing
import SupportReport
import Testing

@Suite("Removing secrets from a report")
struct RedactorTests {
    @Test(
        "A value that its context marks as secret is removed",
        arguments: [
            (
                "--datastore-endpoint=postgres://k3s:hunter2@db/k",
                "--datastore-endpoint=postgres://#@db/k"
            ),
            ("HTTPS_PROXY=http://me:hun@ter2@proxy:3128", "HTTPS_PROXY=http://#@proxy:3128"),
            ("dial k3s:hunter2@tcp(db:3306)/k", "dial #@tcp(db:3306)/k"),
            (#"invalid value "http://me:hunt..." for"#, ##"invalid value "http://#..." for"##),
            ("k3s agent --token hunter2 --debug", "k3s agent --token # --debug"),
            (#"["--etcd-s3-secret-key", "hunter2"]"#, ##"["--etcd-s3-secret-key", "#"]"##),
            ("AWS_SECRET_ACCESS_KEY=hunter2", "AWS_SECRET_ACCESS_KEY=#"),
            ("host=db password='hunter 2' port=1", "host=db password='#' port=1"),
            (#"{"Password":"hun\"ter2","a":1}"#, ##"{"Password":"#","a":1}"##),
            ("agent-token: hunter2", "agent-token: #"),
            ("PresharedKey = hunter2", "PresharedKey = #"),
            ("Authorization: Basic aGk6aG8=", "Authorization: #"),
            ("sent Bearer hunter2", "sent Bearer #"),
            ("joining with abcdef.0123456789abcdef now", "joining with # now"),
            (
                "a\n-----BEGIN EC PRIVATE KEY-----\nshort\n-----END EC PRIVATE KEY-----\nb",
                "a\n#\n#\n#\nb"
            ),
        ])
    func markedValues(text: String, expected: String) {
        #expect(Redactor().redact(text).replacing(Redactor.mark, with: "#") == expected)
    }

    @Test("Random keys and pairing codes are removed in every encoding")
    func randomKeys() {
        var random = SeededGenerator(seed: 7)
        for _ in 0..<200 {
            let key = (0..<32).map { _ in UInt8.random(in: 0...255, using: &random) }
            let code = PairingCode(key: NodeID(Bytes32(key) ?? .zero), random: &random)
            for spelling in [
                key.hex, key.hex.uppercased(), key.base64, key.base64URL, "\(key)", code.short,
                code.long, "evpn1" + key.base64URL.prefix(12), "K10\(key.hex)",
                key.map { [$0].hex }.joined(separator: ":"), key.map { "%" + [$0].hex }.joined(),
                key.map { "\\x" + [$0].hex }.joined(),
            ] {
                let rest = Redactor().redact("got (\(spelling))").replacing(Redactor.mark, with: "")
                #expect(rest.count <= 8, "\(spelling) became \(rest)")
            }
        }
    }

    @Test("A password from a settings file is removed without context, and when it is encoded")
    func learnedValues() {
        var redactor = Redactor()
        redactor.learn(
            fromSettings: "debug: verbose\ndatastore-endpoint: mysql://k3s:blue/horse@db")
        let bytes = Array("blue/horse".utf8)
        #expect(redactor.redact("verbose blue/horse\u{301}") == "verbose (redacted)\u{301}")
        for spelling in ["blue%2Fhorse", bytes.hex, bytes.base64, ([1] + bytes).base64] {
            #expect(redactor.redact(spelling).contains(Redactor.mark), "\(spelling)")
        }
    }

    @Test(
        "Ordinary diagnostics are kept",
        arguments: [
            "token-file  flag  /etc/edgevpn/token", "pass --token-file FILE or set EDGEVPN_TOKEN",
            "/var/lib/rancher/k3s/server/tls/client-kube-apiserver.crt: no such file",
            "2: eth0@if7: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1500", "ports 8000-9000",
            #""lastHandshakeSeconds" : 12.5,"#, "inet6 fd12:3456:789a:1:2:3:4:5/64 scope global",
        ])
    func ordinaryText(text: String) {
        #expect(Redactor().redact(text) == text)
    }

    @Test("A known node ID is shortened instead of removed")
    func nodeIDs() {
        let (known, unknown) = (
            String(repeating: "ab", count: 32), String(repeating: "cd", count: 32)
        )
        #expect(Redactor(nodeIDs: [known]).redact("\(known) \(unknown)") == "abababab (redacted)")
    }
}
