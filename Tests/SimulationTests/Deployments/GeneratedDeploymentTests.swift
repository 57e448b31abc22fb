import Prerequisites
import Simulator
import Testing

@Suite("Generated deployments", .needsReleaseBuild)
struct GeneratedDeploymentTests {
    private static let seeds: Range<UInt64> = 0..<UInt64(setting("WORLD_SEEDS", default: 12))

    /// The default tier runs only the small deployments, which take little time.
    private static func isSmall(_ seed: UInt64) -> Bool {
        Deployment(seed: seed).machines.count <= 8
    }

    @Test("A small generated deployment keeps all invariants", arguments: seeds.filter(isSmall))
    func keepsInvariants(seed: UInt64) {
        expectPasses(Deployment(seed: seed))
    }

    @Test(
        "A large generated deployment keeps all invariants",
        arguments: seeds.filter { !isSmall($0) })
    func largeDeploymentKeepsInvariants(seed: UInt64) {
        expectPasses(Deployment(seed: seed))
    }

    @Test("Further generated deployments keep all invariants", arguments: UInt64(12)..<32)
    func furtherDeploymentsKeepInvariants(seed: UInt64) {
        expectPasses(Deployment(seed: seed))
    }

    @Test("A forgotten server stays forgotten when a new server gets its address")
    func reusedServerAddress() throws {
        let deployment = Deployment(seed: 18)
        try #require(deployment.features.isSuperset(of: ["smallAddressRange", "reinstallInTurn"]))
        expectPasses(deployment)
    }

    @Test("Shrinking keeps only the machines, events and features that a failure needs")
    func shrinking() throws {
        func fails(_ deployment: Deployment) -> Bool {
            deployment.features.isSuperset(of: ["metered", "oneWayCut"])
        }
        let large = try #require(
            (0..<5_000).lazy.map(Deployment.init(seed:)).first {
                fails($0) && $0.machines.count > 20 && $0.events.count > 2
            })
        let small = large.shrunk(while: fails)
        #expect(fails(small))
        #expect(small.machines.count <= 4)
        #expect(small.events.map(\.kind) == [.oneWayCut])
        #expect(small.options.isEmpty && small.token == .meshOnly)
    }

    @Test("A run fails if the machines cannot communicate")
    func detectsFailure() {
        let deployment = Deployment(seed: 1, token: .counted, machines: (0..<3).map { .init($0) })
        #expect(
            DeploymentRun(deployment) { $0.usesLocalDiscovery = false }.failure?.invariant
                == .cluster)
    }

    @Test("Every feature occurs in some deployment")
    func coverage() {
        let declared =
            Deployment.Trait.allCases.map(\.rawValue) + Deployment.Option.allCases.map(\.rawValue)
            + DeploymentEvent.Kind.allCases.map(\.rawValue)
            + Deployment.SiteFeature.allCases.map(\.rawValue) + ["randomPortsWithoutHub"]
        let occurring = (0..<5_000).flatMap { Deployment(seed: $0).features }
        #expect(Set(declared).subtracting(occurring).isEmpty)
    }
}
