import Simulator
import Testing

func expectPasses(
    _ deployment: Deployment, through last: DeploymentRun.Stage = .idle,
    sourceLocation: SourceLocation = #_sourceLocation
) {
    let run = DeploymentRun(deployment, through: last)
    #expect(run.failure == nil, "\(run.report)", sourceLocation: sourceLocation)
}

extension Deployment {
    /// A cluster on one LAN that bootstraps under all random faults at once.
    static func underBootFaults(seed: UInt64, machines: Int = 4) -> Deployment {
        Deployment(
            seed: seed, token: .counted, machines: (0..<machines).map { Machine($0) },
            options: [
                .wrongClocks, .heavyLoss, .reordering, .partitions, .crashes, .diskLoss,
                .addressChanges, .datastoreErrors,
            ])
    }
}
