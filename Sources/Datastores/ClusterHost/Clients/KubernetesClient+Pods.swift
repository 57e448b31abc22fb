import FoundationEssentials
import JSONCoding
import ClusterModel
import LinuxIO
import MeshBase

extension KubernetesClient {
    /// A Job's failure policy can ignore a Pod only if Kubernetes' own garbage collector deletes it,
    /// which sets the condition DisruptionTarget first (pkg/controller/podgc/gc_controller.go).
    private static let jobFinalizer: String = "batch.kubernetes.io/job-tracking"

    func pods(on node: String) throws(HostFailure) -> [KubernetesPod] {
        // Without a name, the selector would match the Pods that are not scheduled yet.
        guard !node.isEmpty else { return [] }
        return try list(.pods, of: KubernetesPod.self, where: "spec.nodeName=" + node) ?? []
    }

    /// Whether a Service's selector matches a Pod that has not ended.
    func hasPods(in namespace: String, matching labels: [String: String]) throws(HostFailure)
        -> Bool
    {
        struct Page: Decodable { let items: [KubernetesObject]? }
        let selector = labels.map { "\($0)=\($1)" }.joined(separator: ",")
        // With a limit, the API server can return an empty page although Pods match.
        let path =
            "\(Self.path(of: namespace))/pods?labelSelector=\(percentEncode(selector))&fieldSelector="
            + percentEncode("status.phase!=Succeeded,status.phase!=Failed")
        let page: Page? = try decode(try perform(HTTPSClient.Request(path: path), tolerating: nil))
        return page?.items?.isEmpty == false
    }

    /// Deletes the Pods of a deleted Node, without waiting for its kubelet.
    ///
    /// - Throws: also if Pods remain at `deadline`.
    func deletePods(on node: String, until deadline: BootInstant) throws(HostFailure) {
        for pod in try pods(on: node)
        where pod.metadata.finalizers?.contains(Self.jobFinalizer) != true {
            guard SystemClock.boot() < deadline else { throw HostFailure("timed out") }
            try delete(pod, isGraceful: false)
        }
    }

    /// Deletes a Pod regardless of its disruption budget.
    func delete(_ pod: KubernetesPod, isGraceful: Bool) throws(HostFailure) {
        var options: [String: JSONValue] = [
            "apiVersion": "v1", "kind": "DeleteOptions", "preconditions": pod.precondition,
        ]
        if !isGraceful { options["gracePeriodSeconds"] = 0 }
        let request = HTTPSClient.Request(
            method: "DELETE", path: pod.path,
            body: ("application/json", JSONValue.object(options).text))
        try perform(request, toleratingAny: [404, 409])
    }

    /// - Returns: why its disruption budget does not allow that now.
    func evict(_ pod: KubernetesPod) throws(HostFailure) -> String? {
        struct Status: Decodable {
            struct Details: Decodable { let causes: [Cause]? }
            struct Cause: Decodable { let message: String }
            let details: Details?
        }
        // Without an API version, the server assumes its own, which was v1beta1 before Kubernetes 1.22.
        let eviction: JSONValue = [
            "metadata": [
                "name": .string(pod.metadata.name), "namespace": .string(pod.metadata.namespace),
            ],
            "deleteOptions": ["preconditions": pod.precondition],
        ]
        let response = try send(
            HTTPSClient.Request(
                method: "POST", path: pod.path + "/eviction",
                body: ("application/json", eviction.text)))
        if response.isSuccess || [404, 409].contains(response.status) { return nil }
        let message = Self.message(in: response)
        // The API server responds with 500 if several budgets select the Pod.
        if message.contains("more than one PodDisruptionBudget") {
            return "it has more than one disruption budget"
        }
        guard response.status == 429 else {
            throw HostFailure("cannot evict \(pod.label): \(message)")
        }
        let status: Status? = try? decode(response.body)
        let cause = status?.details?.causes?.first?.message ?? ""
        // Only Kubernetes' own text is published, and not that of a webhook.
        return cause.hasPrefix("The disruption budget")
            ? "t" + printable(cause.dropFirst()) : "the API server asks to retry"
    }

    /// The local volumes that are bound to a claim. Only a server may list them.
    func localVolumes() throws(HostFailure) -> [LocalVolume] {
        try (list(.volumes, of: KubernetesVolume.self) ?? []).compactMap(\.localVolume)
    }

    func hasLocalVolume(_ pod: KubernetesPod) throws(HostFailure) -> Bool {
        struct Claim: Decodable {
            struct Spec: Decodable { let volumeName: String? }
            let spec: Spec
        }
        func get<Object: Decodable>(_ path: String) throws(HostFailure) -> Object? {
            // A kubelet may read only the volumes of its own Pods, and learns of them late.
            try decode(try perform(HTTPSClient.Request(path: path), toleratingAny: [403, 404]))
        }
        for name in pod.claims {
            let claim: Claim? = try get(
                "\(Self.path(of: pod.metadata.namespace))/persistentvolumeclaims/\(percentEncode(name))"
            )
            guard let volumeName = claim?.spec.volumeName else { continue }
            let volume: KubernetesVolume? = try get(Resource.volumes.path(volumeName))
            if volume?.localVolume != nil { return true }
        }
        return false
    }

    fileprivate static func path(of namespace: String) -> String {
        "/api/v1/namespaces/" + percentEncode(namespace)
    }
}

extension KubernetesPod {
    fileprivate var path: String {
        "\(KubernetesClient.path(of: metadata.namespace))/pods/\(percentEncode(metadata.name))"
    }

    /// A StatefulSet gives the replacement the same name.
    fileprivate var precondition: JSONValue { ["uid": .string(metadata.uid)] }
}
