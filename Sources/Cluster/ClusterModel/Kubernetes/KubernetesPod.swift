/// The fields of a Pod that a drain reads.
package struct KubernetesPod: Decodable, Sendable {
    package struct Metadata: Decodable, Sendable {
        struct Owner: Decodable {
            let kind: String
            let controller: Bool?
        }

        package let name: String
        package let namespace: String
        package let uid: String
        package let finalizers: [String]?
        package let deletionTimestamp: String?
        let ownerReferences: [Owner]?
    }

    struct Spec: Decodable {
        struct Volume: Decodable {
            struct Claim: Decodable { let claimName: String }
            struct HostPath: Decodable {}

            let persistentVolumeClaim: Claim?
            let hostPath: HostPath?
        }

        let volumes: [Volume]?
        let nodeSelector: [String: String]?
    }

    struct Status: Decodable { let phase: String? }

    /// Why a pod does not continue on another machine.
    package enum Tie: String, Sendable {
        case localVolume = "it has a local volume"
        case hostPath = "it has a hostPath volume"
        case selector = "it selects this Node"
        case noController = "no controller recreates it"
        case onlyMachine = "the cluster has no other machine"
    }

    package let metadata: Metadata
    let spec: Spec?
    let status: Status?

    package var label: String { "\(metadata.namespace)/\(metadata.name)" }

    /// Like `kubectl drain`, this omits static pods and those of DaemonSets, which would only return.
    package var isDrained: Bool {
        !["Succeeded", "Failed"].contains(status?.phase)
            && !["DaemonSet", "Node"].contains(controller)
    }

    package var claims: [String] {
        (spec?.volumes ?? []).compactMap { $0.persistentVolumeClaim?.claimName }
    }

    /// What the Pod itself shows.
    package var tie: Tie? {
        if controller == nil { return .noController }
        if spec?.nodeSelector?[LocalVolume.hostnameLabel] != nil { return .selector }
        return spec?.volumes?.contains { $0.hostPath != nil } == true ? .hostPath : nil
    }

    private var controller: String? {
        metadata.ownerReferences?.first { $0.controller == true }?.kind
    }
}
