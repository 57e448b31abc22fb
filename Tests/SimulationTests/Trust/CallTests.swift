import AccessPolicy
import AdminLog
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("Calls between nodes", .needsReleaseBuild)
struct CallTests {
    @Test("A call is served once and arrives whole despite packet loss, until its grant is removed")
    func lossyCalls() throws {
        let mesh = try AdministeredMesh(seed: 3, machines: 3) { $0.faults.loss = 0.1 }
        func call(_ request: [UInt8]) -> Result<[UInt8], CallFailure> {
            mesh.world.call(mesh.ids[1], from: 0, request)
        }
        mesh.run(seconds: 60)
        try mesh.submit(on: 1) { try $0.grant(MachineAccess.read.rawValue, to: mesh.ids[0]) }
        // 59,000 bytes fill their last part exactly.
        for size: UInt8 in [0, 1, 59, 200] {
            let isWhole =
                try call(Array(0..<size)).get()
                == Array(repeatElement(0..<size, count: 1_000).joined())
            #expect(isWhole, "\(size)")
        }
        #expect(call(Array(repeating: 0, count: CallMessage.partSize + 1)) == .failure(.tooLarge))
        try mesh.submit(on: 1) { try $0.grant(0, to: mesh.ids[0]) }
        #expect(call([1]) == .failure(.denied))
        mesh.world.crash(1, downTime: .seconds(1_000))
        #expect(call([1]) == .failure(.timedOut))
        #expect(mesh.world.violations.isEmpty)
    }

    @Test("Large responses in quick succession do not fill the target's store")
    func acknowledgedResponses() throws {
        let mesh = try AdministeredMesh(seed: 3, machines: 2) { _ in }
        mesh.run(seconds: 60)
        try mesh.submit(on: 1) { try $0.grant(MachineAccess.read.rawValue, to: mesh.ids[0]) }
        let request = [UInt8](repeating: 7, count: CallMessage.partSize)
        let target = mesh.ids[1]
        // Two rounds exceed the 16 MiB that a node stores.
        for _ in 0..<3 {
            for _ in 0..<7 {
                _ = try mesh.world.perform(on: 0) {
                    try $0.calls.begin(request, to: $0.members[target], &$0.context)
                }
            }
            #expect(try mesh.world.call(target, from: 0, request).get().count == 1_180_000)
        }
        #expect(mesh.world.violations.isEmpty)
    }
}
