import MeshBase

/// The findings about what keeps the datastore from starting, and only an operator can change.
package enum PreconditionCode: String, FindingCode {
    /// An operator ran `cluster pause` on this machine. (problem)
    case paused = "datastore-paused"
    /// The kernel lacks a cgroup controller that Kubernetes needs, as on a Raspberry Pi by default.
    /// (problem)
    case missingCgroups = "cgroups-missing"
    /// The installed K3s does not start on this machine, for example because it has cgroup v1.
    /// (problem)
    case k3s = "k3s-precondition"

    package var section: String { "cluster" }
}
