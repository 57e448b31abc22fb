// The library's example program, run by an unprivileged user, and servers on a real member:
//
//     anna, TUN interface, ports 7000 to 7003 ---+--- lan0 ---+--- bert, mesh-client

import Foundation
import Glibc
import Testing

extension MeshTests {
    @Suite("The EdgeVPN library") struct LibraryTests {
        /// Listens on IPv4 only. After the client's FIN, port 7000 repeats the request ten times,
        /// 7001 resets in mid-response, and 7002 waits. Nothing listens on 7003.
        private static let server = """
            import socket, struct, threading
            def serve(listener, port):
                while True:
                    client = listener.accept()[0]
                    with client, client.makefile('rb') as source:
                        request = source.read()
                        if port == 7002:
                            print('holding', flush=True)
                            threading.Event().wait()
                        client.sendall(request * 10)
                        if port == 7001:
                            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
            for port in 7000, 7001, 7002:
                threading.Thread(target=serve, args=[socket.create_server(('', port)), port]).start()
            print('listening', flush=True)
            """

        @Test("The example exchanges data with a member without root, and listens on no TCP port")
        func exampleReachesAMember() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "bert"])
                let (anna, bert) = (machines[0], machines[1])
                let directory = mesh.lab.directory
                let home = "\(directory)/state-home"
                #expect(chmod(directory, 0o755) == 0)
                #expect(mkdir(home, 0o755) == 0 && chown(home, 65534, 65534) == 0)
                let program = "\(directory)/mesh-client"
                try await bert.host.run([
                    "install", "-m", "755", try Lab.helper("mesh-client"), program,
                ])
                let server = try anna.host.start([
                    "python3", try mesh.lab.file("server.py", Self.server),
                ])
                _ = try await anna.up()
                try await eventually("the server listens") { server.output.contains("listening") }
                let client = { (port: String, message: String) in
                    [
                        "sh", "-c", "EDGEVPN_TOKEN=$(cat \"$0\") exec \"$@\"", bert.tokenPath,
                        "setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups",
                        program, "\(home)/state", "anna", port, message,
                    ]
                }

                // Larger than the TCP stack's buffers in both directions.
                let message = (0..<20_000).map { "\($0)" }.joined(separator: " ")
                let echo = try await bert.host.attempt(client("7000", message), within: waitLimit)
                let isIntact = echo.output == String(repeating: message + "\n", count: 10) + "\n"
                #expect(echo.status == 0 && isIntact, "\(echo.output.prefix(300))")

                for (port, cause) in [("7001", "was reset"), ("7003", "refused the connection")] {
                    let result = try await bert.host.attempt(client(port, "a"), within: waitLimit)
                    #expect(result.status == 1 && result.output.contains(cause), "\(result.output)")
                }

                _ = try bert.host.start(client("7002", "a"))
                try await eventually("the example connects") { server.output.contains("holding") }
                #expect(try await bert.host.run(["ss", "-Hlntx"]) == "")
            }
        }
    }
}
