import ClusterPlan
import MeshBase

extension K3sControl {
    /// All Nodes; the read needs a quorum of the datastore.
    ///
    /// - Parameters:
    ///   - own: this agent's name. Since Kubernetes 1.32 a kubelet may read its own Node and no other
    ///     (AuthorizeNodeWithSelectors); that one is the answer then.
    ///   - columns: as ``K3sPlan/nodes(inList:)`` reads them.
    package func nodes(own: String?, columns: String = K3sPlan.nodeColumns) throws(HostFailure)
        -> [K3sNode]
    {
        let form = ["--no-headers", "-o", columns]
        var result = run(["get", "nodes"] + form, limit: 10_000)
        if !result.succeeded, let own, result.errors.contains("forbidden") {
            result = run(["get", "node", own, "--ignore-not-found"] + form, limit: 10_000)
        }
        guard result.succeeded, let nodes = K3sPlan.nodes(inList: result.output) else {
            throw HostFailure("get nodes: \(result.problem)")
        }
        return nodes
    }
}
