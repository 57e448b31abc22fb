import JSONCoding
import ClusterHost
import Cryptography
import FoundationEssentials
import HTTPAPI
import MeshBase
import MeshNode

/// The requests that carry out a ``ServicePlan``.
extension KubernetesWatcher {
    func perform(_ change: ServicePlan.Change) throws(HostFailure) -> ServiceWrites.Response {
        func setStatus(of name: String, version: String, to ingress: JSONValue) -> (String, Write) {
            let patch: JSONValue = [
                "metadata": ["resourceVersion": .string(version)],
                "status": ["loadBalancer": ["ingress": ingress]],
            ]
            return (name, .patch(patch, subresource: "/status"))
        }
        let (name, request): (String, Write) =
            switch change.action {
            case .assign(let name, let version, let address, let hostname):
                setStatus(
                    of: name, version: version,
                    to: [["ip": "\(address)", "hostname": .string(hostname)]])
            case .release(let name, let version):
                setStatus(of: name, version: version, to: .null)
            case .setExternalIP(let name, let address):
                (name, .patch(["spec": ["externalIPs": .array(address.map { ["\($0)"] } ?? [])]]))
            case .apply(let companion):
                (
                    companion.metadata.name,
                    .apply(String(decoding: (try? encodeJSON(companion)) ?? [], as: UTF8.self))
                )
            case .deleteCompanion(let name, let version): (name, .delete(version: version))
            }
        let (status, message) = try write(
            request, to: "services", name, in: change.subject.namespace)
        return switch status {
        case 200..<300: .accepted
        case 404, 409: .outdated
        default: .rejected(message)
        }
    }

    /// Every server gives the Event the same name, so the object gets only one.
    func report(_ outcome: ServiceOutcome) throws(HostFailure) {
        let object = outcome.object
        let message = outcome.text + (outcome.fix.map { "; \($0)" } ?? "")
        let name =
            "edgevpn-swift." + sha256(Array((object.uid + message).utf8)).bytes.prefix(10).hex
        let time = JSONValue.string(Date.now.formatted(.iso8601))
        let event: JSONValue = [
            "apiVersion": "v1", "kind": "Event",
            "metadata": ["name": .string(name), "namespace": .string(object.namespace)],
            "involvedObject": [
                "apiVersion": .string(object.kind.apiVersion),
                "kind": .string(object.kind.rawValue),
                "namespace": .string(object.namespace), "name": .string(object.name),
                "uid": .string(object.uid),
            ],
            "type": outcome.isRefusal ? "Warning" : "Normal",
            "reason": .string(outcome.reason.rawValue), "message": .string(message),
            "source": ["component": "edgevpn-swift"],
            "firstTimestamp": time, "lastTimestamp": time, "count": 1,
        ]
        // A namespace that is being deleted rejects Events, and `doctor` has the outcome anyway.
        _ = try write(.apply(event.text), to: "events", name, in: object.namespace)
    }
}
