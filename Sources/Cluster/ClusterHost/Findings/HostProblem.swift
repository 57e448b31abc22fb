import ClusterPlan
import MeshBase

/// A finding about the datastore's host, in the form in which the root helper passes it to the node.
package enum HostProblem: Codable, Hashable, Sendable {
    case failedStep(HostConcern, cause: String)
    /// The cause stays in `file` until the operator deletes that.
    case failedHook(cause: String, file: String)

    /// By `cluster pause`.
    case paused
    /// `bootFile` holds the kernel command line of a Raspberry Pi.
    case missingCgroups([String], bootFile: String?)
    case unmetPrecondition(K3sPrecondition.Obstacle)

    /// Whether the datastore cannot start with this problem.
    var isPrerequisite: Bool {
        switch self {
        case .missingCgroups, .unmetPrecondition: true
        case .failedStep, .failedHook, .paused: false
        }
    }

    package var diagnostic: Diagnostic {
        switch self {
        case .failedStep(let concern, let cause):
            Diagnostic(
                code: concern, concern.level, "\(concern.summary) (\(cause))",
                remedy: Remedy(.manual("\(concern.advice); the node retries automatically")))
        case .failedHook(let cause, let file):
            Diagnostic(
                code: HostConcern.afterHook, HostConcern.afterHook.level,
                "\(HostConcern.afterHook.summary) (\(cause))",
                remedy: Remedy(.manual(HostConcern.afterHook.advice))
                    .then(.shell("rm \(file.shellQuoted)")))
        case .paused:
            Diagnostic(
                code: PreconditionCode.paused, .problem,
                "an operator paused the datastore on this machine",
                remedy: Remedy(
                    .shell("edgevpn-swift cluster resume"), "if the maintenance is finished"))
        case .missingCgroups(let names, let bootFile):
            Diagnostic(
                code: PreconditionCode.missingCgroups, .problem,
                "Kubernetes cannot start, because the kernel lacks these cgroup controllers: "
                    + names.joined(separator: ", "),
                remedy: Cgroups.remedy(for: names, bootFile: bootFile))
        case .unmetPrecondition(let obstacle):
            Diagnostic(
                code: PreconditionCode.k3s, .problem, obstacle.cause,
                remedy: Remedy(.manual(obstacle.fix)))
        }
    }
}
