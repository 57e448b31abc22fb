import Testing

@Suite("Majorities")
struct MajorityTests {
    /// The protocols have their own quorums, and the simulator checks them independently.
    @Test(
        "Only the roster computes a majority of servers",
        arguments: [
            "Sources/Cluster", "Sources/Node/MeshNode/Cluster",
            "Sources/Node/MeshNode/Status",
            "Sources/Node/RecoveryPlanning", "Sources/Datastores", "Sources/Daemon", "Sources/CLI",
        ])
    func arithmetic(folder: String) throws {
        let halving = /\* 2 [<>]|[<>]=? [\w.()]+ \/ 2\b|\/ 2 \+ 1/
        for path in SourceTree.files(in: folder, suffixes: [".swift"])
        where !path.hasSuffix("/Majority.swift") {
            for line in try SourceTree.code(path)
            where line.contains(" 2") && line.contains(halving) {
                #expect(line.contains("Limits."), "\(path): use Majority: \(line)")
            }
        }
    }
}
