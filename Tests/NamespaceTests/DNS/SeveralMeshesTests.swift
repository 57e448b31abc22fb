import Foundation
import Glibc
import Testing

extension MeshTests {
    @Suite("DNS on a machine in two meshes")
    struct SeveralMeshesTests {
        @Test(
            "Both meshes resolve, and either node can stop, crash or be killed with its guard",
            arguments: ResolverLab.Manager.allCases)
        func bothMeshesResolve(_ manager: ResolverLab.Manager) async throws {
            try await withMesh { mesh in
                let north = try await mesh.machine("alpha")
                let token = try await MeshLab.newToken(
                    mesh.lab,
                    policy: ["--no-bootstrap", "--name", "south", "--cidr", "10.2.0.0/16"])
                let south = MeshMachine(
                    host: LabHost(lab: mesh.lab, name: "beta", namespace: north.host.namespace),
                    tokenPath: try mesh.lab.file("token-beta", "\(token)\n"))
                let world = try await ResolverLab(manager, north)
                let before = try await world.resolvConf
                let (machines, names) = ([north, south], ["alpha.lab", "beta.south"])

                func start(_ index: Int) async throws -> LabProcess {
                    let options = ["--no-mdns", "--dns-integration", "auto", "--interface"]
                    let node = try world.start(
                        try machines[index].plainCommand + options + ["mesh\(index)"])
                    try await node.waitForOutput("configured the system resolver")
                    try await machines[index].answers(node)
                    return node
                }
                func expectResolution(_ running: [Int]) async throws {
                    for index in running {
                        let address = try await machines[index].status().node.ipv6
                        try await eventually("\(names[index]) resolves") {
                            try await world.lookUp(names[index] + ".internal.") == address
                        }
                    }
                    try await eventually("other names resolve") {
                        try await world.lookUp("www.example.com.") == ResolverLab.elsewhere
                    }
                }

                var nodes: [LabProcess] = []
                for index in 0...1 { nodes.append(try await start(index)) }
                try await expectResolution([0, 1])
                // A round ends one node twice: while resolv.conf lists it, and while it lists the other.
                var listed = 0
                for (signal, killsGuard) in [(SIGTERM, false), (SIGKILL, false), (SIGKILL, true)] {
                    let index = listed
                    listed = 1 - listed
                    for _ in 0..<2 {
                        if killsGuard {
                            nodes[index].send(SIGSTOP)
                            for child in try await world.descendants(of: nodes[index]) {
                                _ = try await world.run(["kill", "-KILL", child])
                            }
                        }
                        nodes[index].send(signal)
                        _ = try await nodes[index].end(within: waitLimit)
                        try await expectResolution([1 - index])
                        nodes[index] = try await start(index)
                        try await expectResolution([0, 1])
                    }
                }
                for node in nodes { node.send(SIGTERM) }
                for node in nodes { _ = try await node.end(within: waitLimit) }
                try await eventually("resolv.conf is restored") {
                    try await world.resolvConf == before
                }
            }
        }
    }
}
