import HTTPAPI
import Operations

/// Checks the routes to the cluster's pod subnets.
struct PodsSection: DoctorSection {
    func examine(_ client: APIClient?) async -> [DoctorFinding] {
        guard let client, let status = try? await client.ask(ShowStatus()) else { return [] }
        return (status.pods ?? []).map { pods in
            DoctorFinding(
                section: "pods", level: pods.state == .unreached ? .problem : .good,
                text: pods.words, fix: pods.fix)
        }
    }
}
