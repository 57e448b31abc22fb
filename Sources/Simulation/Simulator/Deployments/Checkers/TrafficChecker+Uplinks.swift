import MeshBase
import MeshNode

/// The invariant that a metered site becomes quiet, also while a member is dead.
extension TrafficChecker {
    /// Bytes per day and machine, in both directions. Three machines stay below 10 MB.
    private static let dailyBudget: Int = 3_300_000
    private static let sampleSeconds: Int = 180
    /// Sessions expire, the search for the dead member ends, and an hourly query may open a path.
    private static let sampleLimit: Int = 6

    /// The machines that use a site's uplink. A revoked machine keeps running.
    private func uplinkUsers(at site: Int) -> [Deployment.Machine] {
        model.deployment.machines.filter {
            $0.site == site
                && (!model.absent.contains($0.index) || simulation.machines[$0.index].isUp)
        }
    }

    /// The sites whose machines are all metered, and whose cluster does not span sites.
    private var meteredSites: [Int] {
        let clusterSites = Set(model.clusterMachines.map(\.site))
        return Set(model.present.map(\.site)).sorted().filter { site in
            (clusterSites.count == 1 || !clusterSites.contains(site))
                && uplinkUsers(at: site).allSatisfy { $0.has(.metered) }
        }
    }

    func checkUplinks() throws(DeploymentFailure) {
        var loud = meteredSites
        guard !loud.isEmpty, model.present.contains(where: { $0.has(.hub) && $0.relays }) else {
            return
        }
        flows = []
        if let victim = model.present.last(where: { !$0.has(.hub) }) {
            simulation.machines[victim.index].isExcluded = true
            simulation.crash(victim.index)
        }
        var dailyBytes: [Int: Int] = [:]
        for _ in 0..<Self.sampleLimit where !loud.isEmpty {
            let before = loud.map(simulation.uplinkBytes(ofSite:))
            simulation.run(until: simulation.now + .seconds(Self.sampleSeconds))
            if let violation = simulation.violations.first {
                throw DeploymentFailure(.safety, violation)
            }
            for (site, former) in zip(loud, before) {
                let bytes = simulation.uplinkBytes(ofSite: site) - former
                dailyBytes[site] = bytes * 86_400 / Self.sampleSeconds
            }
            loud.removeAll { site in
                dailyBytes[site, default: 0] <= Self.dailyBudget * uplinkUsers(at: site).count
            }
        }
        guard let site = loud.first else { return }
        throw DeploymentFailure(
            .uplink, "the metered site \(site) uses \(dailyBytes[site, default: 0]) bytes a day")
    }
}
