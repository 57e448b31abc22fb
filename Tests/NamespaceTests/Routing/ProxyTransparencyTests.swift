// The same servers run on both machines, and clients reach them in every available way:
//
//     anna, TUN interface, port 80 ---+--- lan0 ---+--- bert, no interface, port 80 of ::1

import Foundation
import Glibc
import Testing

extension MeshTests {
    @Suite("TCP semantics without an interface") struct ProxyTransparencyTests {
        /// Port 80 runs the command in the first line, 81 is an HTTP server, and 82 drops every SYN.
        private static let server = #"""
            import http.server, queue, socket, struct, sys, threading
            endings = queue.Queue()
            def listen(port, backlog=128):
                return socket.create_server((sys.argv[1], port), family=socket.AF_INET6,
                                            backlog=backlog, dualstack_ipv6=sys.argv[1] == '::')
            def run(client):
                with client, client.makefile('rb') as source:
                    command = source.readline().strip()
                    if command == b'reset':
                        client.sendall(b'half')
                        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
                    elif command == b'count':
                        client.sendall(b'%d' % len(source.read()))
                    elif command == b'upload':
                        client.sendall(b'go')
                        try:
                            source.read()
                            endings.put(b'complete')
                        except ConnectionResetError:
                            endings.put(b'cut')
                    elif command == b'ending':
                        client.sendall(endings.get())
            class Echo(http.server.BaseHTTPRequestHandler):
                protocol_version = 'HTTP/1.1'
                def do_POST(self):
                    size = len(self.rfile.read(int(self.headers['Content-Length'])))
                    body = f'{self.path} {size} {self.headers["Proxy-Connection"]};'.encode()
                    self.send_response(200)
                    self.send_header('Content-Length', str(len(body)))
                    self.end_headers()
                    self.wfile.write(body)
            web = http.server.ThreadingHTTPServer(('0.0.0.0', 81), Echo)
            threading.Thread(target=web.serve_forever).start()
            full = listen(82, 0)
            filler = socket.create_connection(('::1', 82))
            commands = listen(80)
            while True:
                threading.Thread(target=run, args=[commands.accept()[0]]).start()
            """#

        /// Runs one scenario against `HOST PORT`, and prints what it observed.
        private static let client = #"""
            import socket, struct, sys, time
            scenario, host, port = sys.argv[1], sys.argv[2], int(sys.argv[3])
            def connect(command):
                peer = socket.create_connection((host, port), 30)
                if port == 1080:
                    peer.sendall(b'CONNECT anna:80 HTTP/1.1\r\n\r\n')
                    while peer.recv(1) != b'\n': pass
                    peer.recv(2)
                if command: peer.sendall(command)
                return peer
            def result(peer):
                data = b''
                try:
                    while part := peer.recv(999): data += part
                    return data.decode() + '/FIN'
                except ConnectionResetError:
                    return data.decode() + '/RST'
            def count(size):
                peer = connect(b'count\n' + bytes(size))
                peer.shutdown(socket.SHUT_WR)
                return result(peer)
            if scenario == 'endings':
                download = result(connect(b'reset\n'))
                upload = connect(b'upload\nhalf')
                upload.recv(2)
                upload.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
                upload.close()
                print(download, result(connect(b'ending\n')), count(0), count(1000000))
            elif scenario == 'read':
                try: print(result(connect(b'')))
                except ConnectionResetError: print('/RST')
            elif scenario == 'abandon':
                for index in range(1100):
                    connect(b'').close()
                    time.sleep(0.003)
                port = 8080
                print(count(5))
            elif scenario == 'fill':
                held = []
                for index in range(1040):
                    try:
                        peer = connect(b'upload\n')
                        if peer.recv(2): held.append(peer)
                    except ConnectionError: pass
                print(len(held))
            elif scenario == 'wait':
                peer = connect(b'upload\n')
                print(peer.recv(2).decode() + 'ing', flush=True)
                print(result(peer))
            """#

        @Test("Resets, half-closes and HTTP requests pass, and abandoned attempts free their slots")
        func connectionsBehaveLikeTCP() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "bert"])
                let (anna, bert) = (machines[0], machines[1])
                let server = try mesh.lab.file("server.py", Self.server)
                let client = ["python3", try mesh.lab.file("client.py", Self.client)]
                _ = try anna.host.start(["python3", server, "::"])
                _ = try bert.host.start(["python3", server, "::1"])
                _ = try await anna.up()
                let node = try await bert.up([
                    "--interface", "none", "--proxy", "1080", "--forward", "8080:anna:80",
                    "--forward", "8082:anna:82", "--forward", "8083:anna:83", "--serve", "80",
                    "--serve", "83",
                ])
                let run = { (machine: MeshMachine, words: [String]) in
                    try await machine.host.attempt(client + words, within: waitLimit).output
                        .trimmingCharacters(in: .whitespacesAndNewlines)
                }
                let curl = [
                    "curl", "-sS", "--fail", "--proxy", "http://127.0.0.1:1080", "--data-binary",
                ]
                try await eventually("bert reaches anna") {
                    try await bert.host.attempt(curl + ["", "-p", "http://anna:81/"]).status == 0
                }
                let address = try #require(try await bert.status().node.ipv6)

                for (machine, host, port) in [
                    (bert, "127.0.0.1", "8080"), (bert, "127.0.0.1", "1080"), (anna, address, "80"),
                ] {
                    let endings = try await run(machine, ["endings", host, port])
                    #expect(endings == "half/RST cut/FIN 0/FIN 1000000/FIN", "port \(port)")
                }
                // No server listens on port 83.
                #expect(try await run(bert, ["read", "127.0.0.1", "8083"]) == "/RST")
                #expect(try await run(anna, ["read", address, "83"]) == "/RST")

                // curl would reuse its connection to the proxy for the second host.
                let body = try mesh.lab.file("body", String(repeating: "x", count: 2_000_000))
                let posted = try await bert.host.attempt(
                    curl + [
                        "@\(body)", "http://anna:81/a", "http://nobody:81/b", "http://anna:81/c",
                    ],
                    within: waitLimit
                ).output
                for part in ["/a 2000000 None;", "error: 502", "/c 2000000 None;"] {
                    #expect(posted.contains(part), "\(posted)")
                }

                #expect(try await run(bert, ["abandon", "127.0.0.1", "8082"]) == "5/FIN")

                let waiting = try bert.host.start(client + ["wait", "127.0.0.1", "8080"])
                try await waiting.waitForOutput("going")
                #expect(try await run(bert, ["fill", "127.0.0.1", "8080"]) == "1023")
                let warning = "limit of 1024 connections and reset a new connection"
                try await node.waitForOutput(warning)
                #expect(node.output.ranges(of: warning).count == 1, "\(node.output)")

                node.send(SIGKILL)
                #expect(try await waiting.succeed(within: waitLimit).contains("/RST"))
            }
        }
    }
}
