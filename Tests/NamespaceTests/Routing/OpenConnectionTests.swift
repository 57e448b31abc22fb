// Two subnet routers that masquerade, so a connection works only through its own router:
//
//     anna ---+            +--- rita ---+
//             +--- lan0 ---+            +--- lan1 --- disk 192.168.7.9
//                          +--- rolf ---+

import Foundation
import Testing

extension MeshTests {
    @Suite("Open connections") struct OpenConnectionTests {
        private static let offer: [String] = ["--route", "192.168.7.0/24"]
        private static let accept: [String] = ["--accept-routes", "all"]

        private static let echo: String = """
            import socket
            listener = socket.create_server(("", 7007))
            print("listening", flush=True)
            peer, address = listener.accept()
            while peer.send(peer.recv(1)): pass
            """

        /// Prints a dot for each echo.
        private static let caller: String = """
            import socket, time
            peer = socket.create_connection(("192.168.7.9", 7007))
            while peer.send(b".") and peer.recv(1):
                print(".", end="", flush=True)
                time.sleep(0.05)
            """

        private static let dropInput: String = """
            table inet outage {
                chain input {
                    type filter hook input priority 0; iifname "lan0" drop;
                }
            }
            """

        @Test("A connection stays with its router across restarts and an outage of the client")
        func connectionStaysWithItsRouter() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "rita", "rolf"])
                let (anna, rita, rolf) = (machines[0], machines[1], machines[2])
                let disk = try await mesh.lab.host("disk")
                let hosts: [LabHost] = [rita.host, rolf.host, disk]
                _ = try await mesh.lab.lan("lan1", hosts)
                for (host, last) in zip(hosts, [1, 2, 9]) {
                    try await host.ip("addr add 192.168.7.\(last)/24 dev lan1")
                }
                let server = try disk.start(["python3", "-c", Self.echo])
                try await server.waitForOutput("listening")
                var node = try await anna.up(Self.accept)
                let router = try await rita.up(Self.offer)
                try await eventually("anna reaches the subnet") {
                    try await anna.host.pings("192.168.7.9")
                }
                let client = try anna.host.start(["python3", "-c", Self.caller])
                try await Self.waitForProgress(client, "through rita")
                _ = try await rolf.up(Self.offer)
                try await Self.wait(for: "through rita, standby rolf", on: anna)

                // A clean stop would remove the NAT rules.
                router.send(SIGKILL)
                try await router.end(within: .seconds(20))
                try await Self.wait(for: "through rolf", on: anna)
                _ = try await rita.up(Self.offer)
                try await Self.waitForProgress(client, "after rita's restart")

                let rules = try mesh.lab.file("rules", Self.dropInput)
                try await anna.host.run(["nft", "-f", rules])
                try await eventually("anna notices the outage") {
                    try await anna.state(of: "rita") != "alive"
                }
                try await anna.host.run(["nft", "delete", "table", "inet", "outage"])
                try await Self.waitForProgress(client, "after the outage")

                for number in [SIGTERM, SIGKILL] {
                    node.send(number)
                    try await node.end(within: .seconds(20))
                    node = try await anna.up(Self.accept)
                    try await Self.waitForProgress(client, "after signal \(number)")
                }
            }
        }

        private static func wait(for text: String, on machine: MeshMachine) async throws {
            try await eventually("the subnet is routed \(text)") {
                try await machine.ask(["status"]).output.contains(text)
            }
        }

        private static func waitForProgress(_ client: LabProcess, _ when: String) async throws {
            let count = client.output.count
            try await eventually("the connection works \(when)", within: .seconds(60)) {
                client.output.count > count + 3
            }
            try #require(client.output.allSatisfy { $0 == "." }, "\(when): \(client.output)")
        }
    }
}
