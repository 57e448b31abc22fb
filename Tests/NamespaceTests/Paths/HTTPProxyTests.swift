// The only way out of the site is tinyproxy, on a router that forwards nothing:
//
//     anna --- router --- core --- rosa, whose name only the router resolves

import Foundation
import Testing

extension MeshTests {
    @Test("A node behind an HTTP proxy becomes an agent, and a wrong password is reported")
    static func httpProxy() async throws {
        try Lab.requireTool("tinyproxy", package: "tinyproxy-bin")
        try await withMesh(policy: ["--nodes", "1"]) { mesh in
            let nat = try await NATLab(mesh)
            let rosa = try await nat.site(1, .open, name: "rosa").machine
            let site = try await nat.site(2, .noNetwork, name: "anna")
            let anna = site.machine
            let hosts = try mesh.lab.file("hosts", "45.18.1.2 relay.example.org\n")
            let settings = try mesh.lab.file(
                "proxy.conf", "Port 3128\nConnectPort 443\nBasicAuth anna right-secret\n")
            let empty = try mesh.lab.file("resolv.conf", "")
            func mounting(_ file: String, at path: String) -> [String] {
                ["unshare", "-m", "sh", "-c", "mount --bind \(file) \(path) && exec \"$@\"", "sh"]
            }
            _ = try #require(site.router).start(
                mounting(hosts, at: "/etc/hosts") + ["tinyproxy", "-d", "-c", settings])
            _ = try await rosa.up(["--listen", "7001", "--relay-tls", "on", "--cluster", "etcd"])
            try await eventually("rosa bootstraps") {
                try await rosa.ask(["cluster", "init"]).status == 0
            }

            func start(_ password: String) throws -> LabProcess {
                let variables = [
                    "env", "NO_PROXY=lan", "HTTPS_PROXY=http://anna:\(password)@192.168.2.1:3128",
                ]
                let options = [
                    "--peer", "relay.example.org:7001", "--cluster", "etcd", "--role", "agent",
                ]
                return try anna.host.start(
                    mounting(empty, at: "/etc/resolv.conf") + variables + anna.upCommand + options)
            }
            let refused = try start("wrong-secret")
            try await eventually("doctor reports the refusal") {
                let text = try await anna.ask(["doctor", "--verbose"]).output
                #expect(!(text + refused.output).contains("wrong-secret"))
                return text.contains("requires a valid user and password")
            }
            refused.send(SIGTERM)
            try await refused.end(within: waitLimit)

            try await anna.answers(try start("right-secret"))
            try await anna.reaches(rosa)
            #expect(try await anna.peer("rosa").via == "tls")
            try await eventually("anna is an agent", within: .seconds(120)) {
                let status: ClusterStatus? = try await nodeStatus(at: anna.socket)
                return status?.cluster.role == "agent" && status?.cluster.phase == "joined"
            }
            let mentions = try await anna.ask(["doctor", "--verbose"]).output.split(separator: "\n")
                .filter { $0.contains("HTTP proxy") }
            #expect(
                mentions.map { $0.contains("connected over TLS through the HTTP proxy") } == [true],
                "\(mentions)")
        }
    }
}
