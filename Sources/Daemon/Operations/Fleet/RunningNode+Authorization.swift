import AccessPolicy
import ClusterModel
import HTTPAPI
import MeshBase
import MeshNode
import Runtime

extension RunningNode {
    /// Rejects a remote call that would act on cluster machines which the caller may not change. A
    /// grant on one server must not reach further through the cluster.
    func requireWriteAccess(toClusterMachines names: [String]) async throws(APIError) {
        guard let caller else { return }
        let refusals = await runtime.read { node in
            names.compactMap { node.refusalToChange($0, for: caller) }
        }
        if let refusal = refusals.first { throw refusal }
    }
}

extension Node {
    /// Returns why `caller` may not change a cluster machine through this node.
    package func refusalToChange(_ name: String, for caller: NodeID) -> APIError? {
        guard caller != configuration.identity.node else { return nil }
        return cluster.candidates(for: name, machines).filter { $0 != caller }.compactMap {
            refusalToChange($0, for: caller)
        }.first
    }

    private func refusalToChange(_ target: NodeID, for caller: NodeID) -> APIError? {
        let (label, fix) = (
            hostnames[target] ?? target.short, "run the command on a server, without --on"
        )
        if cluster.coordinator.siteFact(of: target)?.rejectsRemoteChanges == true {
            return APIError(
                .refused, "the remote-access option of \(label) allows no changes", fix: fix)
        }
        guard !machines.machineAccess(of: caller, on: target).contains(.write) else { return nil }
        return APIError(
            .refused, "the caller has no write access to \(label)", fix: "grant it, or \(fix)")
    }
}
