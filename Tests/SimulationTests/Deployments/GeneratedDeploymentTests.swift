import Foundation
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

    @Test("Every feature occurs, as often as the documentation states")
    func coverage() throws {
        let coverage = DeploymentCoverage(seeds: 5_000)
        let declared =
            Deployment.Trait.allCases.map(\.rawValue) + Deployment.Option.allCases.map(\.rawValue)
            + DeploymentEvent.Kind.allCases.map(\.rawValue)
        #expect(Set(declared).subtracting(coverage.names).isEmpty)

        let file = URL(filePath: #filePath).appending(
            path: "../../../../docs/development/deployment-coverage.md"
        ).standardized
        if ProcessInfo.processInfo.environment["UPDATE_DOCS"] != nil {
            try coverage.page.write(to: file, atomically: true, encoding: .utf8)
        }
        let isCurrent = try String(contentsOf: file, encoding: .utf8) == coverage.page
        #expect(isCurrent, "run this test with UPDATE_DOCS=1")
    }
}

/// Counts the deployments that have each feature and each pair of features.
private struct DeploymentCoverage {
    let seeds: UInt64
    let names: [String]
    private var counts: [[Int]]

    init(seeds: UInt64) {
        self.seeds = seeds
        let deployments = (0..<seeds).map { Deployment(seed: $0).features }
        let names = Set(deployments.joined()).sorted()
        self.names = names
        counts = names.map { _ in names.map { _ in 0 } }
        for features in deployments {
            let present = names.indices.filter { features.contains(names[$0]) }
            for row in present {
                for column in present { counts[row][column] += 1 }
            }
        }
    }

    var page: String {
        let rows = names.indices.map { row in
            let others = names.indices.filter { $0 != row }
            let pairs = others.map { (counts[row][$0], names[$0]) }.sorted(by: <)
            let occurring = pairs.filter { $0.0 > 0 }
            let never = pairs.filter {
                $0.0 == 0 && !($0.1.hasPrefix("token") && names[row].hasPrefix("token"))
            }
            let cells: [String] = [
                names[row], "\(counts[row][row])", "\(occurring[occurring.count / 2].0)",
                "\(occurring[0].0) (\(occurring[0].1))", never.map(\.1).joined(separator: ", "),
            ]
            return "| " + cells.joined(separator: " | ") + " |\n"
        }
        return """
            # Coverage of generated deployments

            This generated table counts the features in the first \(seeds) seeds of the [deployment generator](simulator.md#generated-deployments).
            A pair is the number of deployments that have both the row's feature and another one. Each deployment has one kind of token.

            | Feature | Deployments | Median pair | Rarest pair | Never together with |
            |---|---:|---:|---|---|

            """ + rows.joined()
    }
}
