import AdminLog
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("Contested hostnames", .needsReleaseBuild)
struct HostnameSimulationTests {
    /// Machine 1 holds the hostname n1, and machine 2 is about to start with the same one.
    private func mesh(seed: UInt64, _ change: (inout SimulationOptions) -> Void = { _ in }) throws
        -> AdministeredMesh
    {
        let mesh = try AdministeredMesh(seed: seed, machines: 2, spare: 1, change: change)
        mesh.world.changeSettings(of: 2) { $0.hostname = "n1" }
        mesh.run(seconds: 20)
        return mesh
    }

    private func expectHolder(
        _ holder: Int, on observers: [Int] = [0, 1, 2], in mesh: AdministeredMesh,
        sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        try mesh.expect(within: 60, "n\(holder) has the name", sourceLocation: sourceLocation) {
            try observers.allSatisfy { index in
                let node = try mesh.node(index)
                let others = try observers.filter { $0 != index }.map(mesh.id)
                return try node.machines.member(named: "n1") == mesh.id(holder)
                    && others.allSatisfy {
                        node.members[$0]?.state == .alive && node.hostnames[$0] != nil
                    }
            }
        }
    }

    private func finding(on index: Int, in mesh: AdministeredMesh) throws -> Diagnostic? {
        try mesh.node(index).findings.problems.first { $0.has(.duplicateHostname) }
    }

    @Test("The first holder keeps its hostname, whatever the IDs and the clocks")
    func firstHolder() throws {
        var cases: Set<[Bool]> = []
        for seed: UInt64 in 1...40 where cases.count < 4 {
            let mesh = try mesh(seed: seed) { $0.faults.wallClockError = 86_400 }
            mesh.start(2)
            let isBehind = mesh.world.clock(of: 2).wall < mesh.world.clock(of: 1).wall
            cases.insert([isBehind, try mesh.id(2) < mesh.id(1)])
            mesh.run(seconds: 20)
            try expectHolder(1, in: mesh)
            #expect(try finding(on: 1, in: mesh)?.level == .note)
            let advice = try #require(try finding(on: 2, in: mesh))
            #expect(advice.level == .problem && advice.remedy.text.hasSuffix("on this machine"))
        }
        #expect(cases.count == 4)
    }

    private func forget(_ node: NodeID, replacement: NodeID? = nil, in mesh: AdministeredMesh)
        throws
    {
        let version = try mesh.node(0).records.ledger.version(of: node)
        try mesh.submit(on: 0) { signer in
            let entries = try replacement.map {
                try signer.replace(node, credential: nil, with: $0)
            }
            return AdminCommand(
                entries: try signer.forget(node, through: version).entries
                    + (entries?.entries ?? []))
        }
    }

    /// Expects that `holder` has the name n1 on the observers during this whole time.
    private func expectName(
        staysWith holder: NodeID, on observers: [Int], seconds: Int, in mesh: AdministeredMesh,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        let hasMoved = mesh.world.run(until: mesh.world.now + .seconds(seconds)) { world in
            observers.contains { world.node(of: $0)?.machines.member(named: "n1") != holder }
        }
        #expect(!hasMoved, "\(mesh.world.traceTail(30))", sourceLocation: sourceLocation)
    }

    @Test(
        "An offline machine keeps its hostname, whatever the clocks and whichever node restarts",
        arguments: 1...4 as ClosedRange<UInt64>)
    func offlineHolder(seed: UInt64) throws {
        let mesh = try mesh(seed: seed) { $0.faults.wallClockError = 86_400 }
        mesh.world.shutDown(1, downTime: .seconds(1_000_000))
        mesh.start(2)
        expectName(staysWith: mesh.ids[1], on: [0], seconds: 50, in: mesh)
        for index in [2, 0] {
            mesh.start(index)
            expectName(staysWith: mesh.ids[1], on: [0, 2], seconds: 50, in: mesh)
        }
        let advice = try #require(try finding(on: 2, in: mesh))
        let command = "forget \(mesh.ids[1]) --replaced-by \(try mesh.id(2))"
        #expect(advice.level == .problem && advice.remedy.text.contains(command))
    }

    @Test("A forgotten machine that returns does not get its hostname back")
    func forgottenHolderReturns() throws {
        let mesh = try mesh(seed: 2)
        mesh.world.shutDown(1, downTime: .seconds(1_000_000))
        mesh.start(2)
        mesh.run(seconds: 5)
        try forget(mesh.ids[1], in: mesh)
        try expectHolder(2, on: [0, 2], in: mesh)
        mesh.start(1)
        expectName(staysWith: try mesh.id(2), on: [0, 2], seconds: 60, in: mesh)
        try expectHolder(2, in: mesh)
    }

    @Test("The hostname goes to the chosen successor, and not to an earlier namesake")
    func chosenSuccessor() throws {
        let mesh = try AdministeredMesh(seed: 2, machines: 2, spare: 2)
        for index in 2...3 {
            mesh.world.changeSettings(of: index) { $0.hostname = "n1" }
            mesh.run(seconds: 20)
            mesh.start(index)
        }
        mesh.world.shutDown(1, downTime: .seconds(1_000_000))
        mesh.run(seconds: 5)
        try forget(mesh.ids[1], replacement: try mesh.id(3), in: mesh)
        try expectHolder(3, on: [0, 2, 3], in: mesh)
        expectName(staysWith: try mesh.id(3), on: [0, 2, 3], seconds: 45, in: mesh)
    }

    @Test("A reinstalled machine gets its hostname, and is never advised to rename itself")
    func immediateReplacement() throws {
        let mesh = try mesh(seed: 2)
        mesh.world.setSerialNumber(1, of: 2)
        mesh.world.crash(1)
        mesh.start(2)
        var levels: Set<Diagnostic.Level?> = []
        for _ in 0..<60 {
            mesh.run(seconds: 1)
            levels.insert(try finding(on: 2, in: mesh)?.level)
        }
        #expect(levels == [.starting, nil])
        try expectHolder(2, on: [0, 2], in: mesh)

        // The previous disk starts in another machine.
        mesh.world.setSerialNumber(7, of: 1)
        mesh.start(1)
        expectName(staysWith: try mesh.id(2), on: [0, 2], seconds: 45, in: mesh)
    }

    @Test("Missing or shared identifiers move no hostname", arguments: [nil, 1] as [Int?])
    func worthlessEvidence(serialNumber: Int?) throws {
        let mesh = try mesh(seed: 2)
        for index in 1...2 {
            mesh.world.setSerialNumber(serialNumber, of: index)
            mesh.start(index)
            mesh.run(seconds: 10)
        }
        mesh.world.shutDown(1, downTime: .seconds(1_000_000))
        mesh.start(2)
        expectName(staysWith: mesh.ids[1], on: [0, 2], seconds: 60, in: mesh)
    }

    @Test("An older machine that is renamed does not take the hostname")
    func rename() throws {
        let mesh = try mesh(seed: 3)
        mesh.world.changeSettings(of: 2) { $0.hostname = "n2" }
        mesh.world.changeSettings(of: 1) { $0.hostname = "other" }
        mesh.start(2)
        mesh.world.changeSettings(of: 2) { $0.hostname = "n1" }
        mesh.run(seconds: 20)
        mesh.world.changeSettings(of: 1) { $0.hostname = "n1" }
        mesh.run(seconds: 5)
        try expectHolder(2, in: mesh)
    }

    @Test("After a partition, the machine that took the hostname first keeps it", arguments: 1...2)
    func partition(first: Int) throws {
        let mesh = try AdministeredMesh(seed: 4, machines: 3)
        mesh.world.changeSettings(of: 1) { $0.hostname = "other" }
        mesh.run(seconds: 20)
        mesh.world.split([2])
        for index in [first, 3 - first] {
            mesh.world.changeSettings(of: index) { $0.hostname = "n1" }
            mesh.run(seconds: 30)
        }
        mesh.world.rejoin()
        mesh.run(seconds: 30)
        try expectHolder(first, in: mesh)
    }

    @Test("Advice for the policy file uses a node ID only while the hostname is shared")
    func policyAdvice() throws {
        let mesh = try mesh(seed: 5)
        func advice(_ name: String) -> Remedy {
            Remedy(.addToAccessPolicy(Remedy.Machine(mesh.ids[1], name: name), list: "exits"))
        }
        try expectHolder(1, on: [0, 1], in: mesh)
        #expect(try mesh.node(0).findings.withUniqueNames(advice("n1")) == advice("n1"))

        mesh.start(2)
        try expectHolder(1, in: mesh)
        mesh.run(seconds: 10)
        for index in [0, 1] {
            #expect(
                try mesh.node(index).findings.withUniqueNames(advice("n1"))
                    == advice(mesh.ids[1].short))
        }
    }

    @Test("A client follows the namesake of its exit node only once that exit node is forgotten")
    func namesakeOfExitNode() throws {
        let mesh = try mesh(seed: 5) {
            $0.exits = [1, 2]
            $0.exitNodes = [0: "n1"]
        }
        let exit = { mesh.world.status(of: 0)?.exit }
        mesh.start(2)
        try expectHolder(1, in: mesh)
        mesh.start(0)
        try expectHolder(1, in: mesh)
        mesh.run(seconds: 2)
        #expect(exit()?.machine == mesh.ids[1] && exit()?.state.families.isEmpty == false)

        mesh.world.shutDown(1, downTime: .seconds(1_000_000))
        mesh.start(0)
        mesh.run(seconds: 45)
        #expect(try mesh.node(0).internetPath == .nowhere)
        #expect(exit()?.remedy.text.contains("forget \(mesh.ids[1])") == true)

        try forget(mesh.ids[1], in: mesh)
        try mesh.expect(within: 5, "the client follows") {
            try exit()?.machine == mesh.id(2) && exit()?.state.families.isEmpty == false
        }
    }
}
