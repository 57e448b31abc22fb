import MeshBase

/// The findings about what keeps the datastore from starting, and only an operator can change.
package enum PreconditionCode: String, FindingCode {
    case paused = "datastore-paused"
    case missingCgroups = "cgroups-missing"

    package var section: String { "cluster" }
}
