import Foundation
import Testing

extension MeshTests {
    /// What a user sees when starting a node manually and querying it right away.
    @Suite("First-run output")
    struct FirstRunTests {
        @Test("up logs each step and what it is waiting for, within 80 columns")
        func steps() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "bert"])
                let process = try await machines[0].up()
                try await process.waitForOutput(
                    "waiting for peers: none discovered yet", within: .seconds(40))
                _ = try await machines[1].up()
                try await process.waitForOutput("notice: ready", within: .seconds(40))
                let told = process.output.split(separator: "\n").filter {
                    $0.hasPrefix("notice: ")
                }
                var rest = told[...]
                for word in [
                    "starting anna in the mesh lab", "anna has 10.", "waiting for peers",
                    "--peer HOST:PORT", "connected to bert at ", "ready",
                ] {
                    let position = rest.firstIndex { $0.contains(word) }
                    #expect(position != nil, "\(word) is not in its place: \(process.output)")
                    if let position { rest = rest[(position + 1)...] }
                }
                #expect(told.allSatisfy { $0.count <= 80 }, "\(process.output)")
            }
        }

        @Test("A node with a TCP API also serves commands on the default socket")
        func bothAddresses() async throws {
            try await withMesh { mesh in
                let anna = try await mesh.machine("anna")
                // Use a private /run to avoid the host's default socket.
                let ownRun = [
                    "unshare", "-m", "sh", "-c", "mount -t tmpfs none /run && exec \"$@\"", "sh",
                ]
                let process = try anna.host.start(
                    ownRun + (try anna.upCommand) + ["--api", "127.0.0.1:7070"])
                let inside = ["nsenter", "--mount", "--target", "\(process.identifier)"]
                let ask = inside + [try Lab.binary(), "status"]
                try await eventually("the local socket answers\n\(process.output)") {
                    try await anna.host.attempt(ask).output.contains("anna")
                }
                let token = try String(
                    contentsOfFile: "\(anna.state)/api-token", encoding: .utf8)
                let path = try mesh.lab.file("api-token", token)
                let remote = try await anna.host.attempt([
                    "env", "EDGEVPN_API_TOKEN_FILE=\(path)", try Lab.binary(), "status", "--api",
                    "127.0.0.1:7070",
                ])
                #expect(remote.status == 0 && remote.output.contains("anna"), "\(remote.output)")

                // A second node cannot bind the default socket but still works.
                let bert = MeshMachine(
                    host: LabHost(lab: mesh.lab, name: "bert", namespace: anna.host.namespace),
                    tokenPath: anna.tokenPath)
                let second = try anna.host.start(
                    inside + (try bert.upCommand) + [
                        "--interface", "none", "--api", "127.0.0.1:7071",
                    ])
                try await second.waitForOutput("pass --api 127.0.0.1:7071 to commands")
                try await second.waitForOutput("starting bert in the mesh lab")
                #expect(try await anna.host.attempt(ask).output.contains("anna"))
            }
        }
    }
}
