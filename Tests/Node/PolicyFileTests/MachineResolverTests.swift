import Configuration
import MeshBase
import PolicyFile
import Testing

@Suite("Machine names")
struct MachineResolverTests {
    @Test("A hostname with digits of a node ID selects only the machine that has both")
    func qualifiedHostname() throws {
        let bytes = try #require(Bytes32(hex: String(repeating: "1a", count: 32)))
        var resolver = MachineResolver(minimumDigits: 4)
        resolver.add(NodeID(bytes), names: ["web"], isOnline: false)
        #expect(try resolver.machine("web-1a1a1a") == NodeID(bytes))
        for name in ["web-1a1a1b", "db-1a1a1a", "web-1a1a", "web-", "-1a1a1a"] {
            #expect(try resolver.machine(name) == nil, "\(name)")
        }
    }
}
