import MeshBase

/// What keeps the datastore from starting, and only an operator can change.
extension FindingCode {
    /// An operator ran `cluster pause` on this machine.
    package static let datastorePaused = Self(
        "datastore-paused", .cluster, .problem,
        text: "an operator paused the datastore on this machine",
        remedy: Remedy(.local(.resume), "if the maintenance is finished"))
    /// The disk of the cluster's data has less than 64 MB free, so the datastore can exit at any write.
    package static let diskFull = Self(
        "disk-full", .cluster, .problem, remedy: Remedy(.manual("free up space on that disk")))
    /// The kernel lacks a cgroup controller that Kubernetes needs, as on a Raspberry Pi by default.
    package static let cgroupsMissing = Self("cgroups-missing", .cluster, .problem)
    /// The installed K3s does not start on this machine, for example because it has cgroup v1.
    package static let k3sPrecondition = Self("k3s-precondition", .cluster, .problem)

    package static let obstaclesToStart: [FindingCode] = [
        .datastorePaused, .cgroupsMissing, .k3sPrecondition,
    ]
}
