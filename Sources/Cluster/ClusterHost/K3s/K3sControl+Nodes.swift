import ClusterPlan
import MeshBase

extension K3sControl {
    /// Lists all Nodes. The read needs a quorum.
    ///
    /// - Parameters:
    ///   - own: this agent's name. Since Kubernetes 1.32 a kubelet may read only its own Node
    ///     (AuthorizeNodeWithSelectors), so only that Node is returned then.
    ///   - columns: the output format, which ``K3sPlan/nodes(inList:)`` must be able to parse.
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
