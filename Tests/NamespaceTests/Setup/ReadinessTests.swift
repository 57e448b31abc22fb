import Foundation
import Testing

extension MeshTests {
    @Suite("Readiness")
    struct ReadinessTests {
        /// Simulates systemd, and a server that starts after the node reports readiness.
        private static let manager = """
            import os, socket, subprocess, sys
            notes = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
            notes.bind("/run/notify")
            notes.settimeout(25)
            for _ in range(3):
                node = subprocess.Popen(sys.argv[1:], env={**os.environ, "NOTIFY_SOCKET": "/run/notify"})
                try:
                    while b"READY=1" not in notes.recv(4096): pass
                    for family in socket.AF_INET, socket.AF_INET6:
                        found = subprocess.check_output(["getent", "ahostsv%d" % (4 if family == socket.AF_INET else 6), "alpha"], text=True)
                        socket.socket(family).bind((found.split()[0], 0))
                finally:
                    node.terminate()
                    node.wait()
            """

        @Test("When the node reports readiness, its name resolves to addresses that can be bound")
        func readyMeansUsable() async throws {
            try await withMesh { mesh in
                let world = try await ResolverLab(.file, try await mesh.machine("alpha"))
                let manager = try world.start(
                    ["python3", "-c", Self.manager] + world.machine.plainCommand + [
                        "--no-mdns", "--dns-integration", "auto",
                    ])
                #expect(try await manager.end(within: .seconds(90)) == 0, "\(manager.output)")
            }
        }

        @Test("up reports a misspelled token key of a cloud-config before it fails")
        func misspelledTokenKey() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.machine("alpha")
                let file = try mesh.lab.file("c.yaml", "#cloud-config\np2p: {network-token: x}\n")
                let node = try machine.host.start([
                    try Lab.binary(), "up", "--cloud-config", file, "--state-dir", machine.state,
                ])
                #expect(try await node.end(within: waitLimit) == 2)
                #expect(node.output.contains("unknown key p2p.network-token"), "\(node.output)")
            }
        }
    }
}
