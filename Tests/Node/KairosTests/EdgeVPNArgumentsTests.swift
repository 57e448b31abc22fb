import Kairos
import Testing

@Suite("edgevpn command lines")
struct EdgeVPNArgumentsTests {
    private func translated(_ line: String, _ environment: [String: String] = [:]) -> String? {
        let words = line.split(separator: " ").map(String.init)
        guard let arguments = EdgeVPNArguments(words, environment: environment) else { return nil }
        let idle = arguments.idle.isEmpty ? "" : " | " + arguments.idle.joined(separator: " ")
        switch arguments.request {
        case .run(let words): return words.joined(separator: " ") + idle
        case .unsupported(let command, _): return "no \(command)"
        case .newNetwork(let isToken, let interval): return "new \(isToken) \(interval)"
        }
    }

    @Test(
        "edgevpn flags are translated to their equivalents",
        arguments: [
            ("--token x --address 10.1.0.11/24", "up --token x --address 10.1.0.11/24"),
            ("--api --api-listen :8080 --dhcp --address 10.1.0.1/24", "up --api :8080"),
            ("--api", "up --api 127.0.0.1:8080"), ("--api=false", "up"),
            ("--mdns=false --dht=0 --natmap=F", "up --no-mdns --dht off --port-mapping off"),
            ("--dht --mdns", "up --dht public --mdns"), ("--relay-service=false", "up --relay off"),
            (
                "--dns :53 --dns-forward-server 8.8.8.8:53,1.1.1.1:53",
                "up --dns :53 --dns-upstream 8.8.8.8:53 --dns-upstream 1.1.1.1:53"
            ),
            ("--mtu 1200 --egress --config x", "up --config x | --mtu --egress"),
            ("--concurrency=4 --egress=false", "up | --concurrency"),
            ("start --token x", "up --interface none --token x"),
            ("api --listen :8080 --enable-healthchecks", "up --interface none --api :8080"),
            ("up --api-listen unix:///x", "up --api unix:///x"),
            ("-g", "new false 360"), ("-b -g", "new true 360"),
            ("-g -b --key-otp-interval 9000", "new true 9000"),
            (
                "--discovery-pause-when-connected --dht-refresh-interval 60 --disable-stale-conns-watcher",
                "up | --discovery-pause-when-connected --dht-refresh-interval --disable-stale-conns-watcher"
            ),
            ("dns --listen :53 --token x", "up --interface none --dns :53 --token x"),
            ("service-add web 127.0.0.1:80", "no service-add"), ("fs --name a", "no fs"),
            ("-g=false --token x", "up --token x"),
        ])
    func translation(_ line: String, _ expected: String) {
        #expect(translated(line) == expected)
    }

    @Test(
        "Native command lines are not translated",
        arguments: [
            "", "--help", "-h", "--version", "up",
            "up --api unix:/x --dht private --no-mdns --mdns",
            "up --token x --listen 7777 --dns off", "status --api 127.0.0.1:8080", "dns list",
            "token new --dht off", "install --dht off", "--generate-completion-script bash",
        ])
    func nativeCommandsAreNotTranslated(_ line: String) {
        #expect(translated(line) == nil)
    }

    @Test("No arguments and an edgevpn token or config variable start a node")
    func variables() {
        #expect(translated("", ["EDGEVPNTOKEN": "x"]) == "up")
        #expect(translated("", ["EDGEVPNCONFIG": "/x"]) == "up")
        #expect(translated("", ["EDGEVPNTOKEN": ""]) == nil)
        #expect(translated("", ["EDGEVPN_TOKEN": "x"]) == nil)
    }
}
