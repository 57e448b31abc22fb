import JSONCoding
import ClusterModel
import LinuxIO
import MeshBase

extension KubernetesClient {
    private struct Pod: Decodable {
        struct Metadata: Decodable {
            let name: String
            let namespace: String
            let uid: String
            let finalizers: [String]?
        }

        let metadata: Metadata
    }

    /// A Job's failure policy can ignore a Pod only if Kubernetes' own garbage collector deletes it,
    /// which sets the condition DisruptionTarget first (pkg/controller/podgc/gc_controller.go).
    private static let jobFinalizer: String = "batch.kubernetes.io/job-tracking"

    /// Deletes the Pods of a deleted Node, without waiting for its kubelet.
    ///
    /// - Throws: also if Pods remain at `deadline`.
    func deletePods(on node: String, until deadline: BootInstant) throws(HostFailure) {
        // Without a name, the selector would match the Pods that are not scheduled yet.
        guard !node.isEmpty else { return }
        let pods = try list(.pods, of: Pod.self, where: "spec.nodeName=" + node) ?? []
        for pod in pods.map(\.metadata) where pod.finalizers?.contains(Self.jobFinalizer) != true {
            guard SystemClock.boot() < deadline else { throw HostFailure("timed out") }
            // A StatefulSet gives the replacement the same name.
            let options: JSONValue = [
                "apiVersion": "v1", "kind": "DeleteOptions", "gracePeriodSeconds": 0,
                "preconditions": ["uid": .string(pod.uid)],
            ]
            let request = HTTPSClient.Request(
                method: "DELETE",
                path: "/api/v1/namespaces/\(percentEncode(pod.namespace))/pods/"
                    + percentEncode(pod.name),
                body: ("application/json", options.text))
            try perform(request, toleratingAny: [404, 409])
        }
    }
}
