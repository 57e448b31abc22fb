import Cryptography
import MeshBase

/// The manifest of a Service that holds the mesh address of another one.
///
/// kube-proxy forwards only the addresses in a Service's status. Where another load balancer owns
/// that status, the mesh address needs a second Service with the same pods and ports.
package struct CompanionService: Encodable, Hashable, Sendable {
    package struct Metadata: Encodable, Hashable, Sendable {
        package let name: String
        package let namespace: String
        let labels: [String: String]
        let ownerReferences: [[String: String]]
    }

    /// A port's number or name.
    enum TargetPort: Codable, Hashable {
        case number(Int)
        case name(String)

        init(from decoder: any Decoder) throws {
            let value = try decoder.singleValueContainer()
            self =
                try (try? value.decode(Int.self)).map(Self.number)
                ?? .name(value.decode(String.self))
        }

        func encode(to encoder: any Encoder) throws {
            switch self {
            case .number(let number): try number.encode(to: encoder)
            case .name(let name): try name.encode(to: encoder)
            }
        }
    }

    struct Spec: Encodable, Hashable {
        struct Port: Encodable, Hashable {
            let name: String?
            let `protocol`: String?
            let port: UInt16
            let targetPort: TargetPort?
        }

        let type: String = "LoadBalancer"
        let loadBalancerClass: String = ServicePlan.loadBalancerClass
        let allocateLoadBalancerNodePorts: Bool = false
        let ipFamilies: [String] = ["IPv4"]
        let ports: [Port]
        let selector: [String: String]?
        let externalTrafficPolicy: String?
        let sessionAffinity: String?
        let sessionAffinityConfig: [String: [String: Int]]?
        let publishNotReadyAddresses: Bool?
        let loadBalancerSourceRanges: [String]?

        init(_ spec: ServiceObject.Spec?) {
            ports = (spec?.ports ?? []).map {
                Port(name: $0.name, protocol: $0.protocol, port: $0.port, targetPort: $0.targetPort)
            }
            selector = spec?.selector
            externalTrafficPolicy = spec?.externalTrafficPolicy
            sessionAffinity = spec?.sessionAffinity
            sessionAffinityConfig = spec?.sessionAffinityConfig
            publishNotReadyAddresses = spec?.publishNotReadyAddresses
            loadBalancerSourceRanges = spec?.loadBalancerSourceRanges
        }
    }

    let apiVersion: String = "v1"
    let kind: String = "Service"
    package let metadata: Metadata
    let spec: Spec

    /// Its value is the name of the original Service.
    static let label: String = "edgevpn-swift/companion-of"

    init(of original: ServiceObject, named name: String) {
        let owner = original.reference()
        metadata = Metadata(
            name: name, namespace: owner.namespace,
            labels: [Self.label: owner.name, "app.kubernetes.io/managed-by": "edgevpn-swift"],
            ownerReferences: [
                ["apiVersion": "v1", "kind": "Service", "name": owner.name, "uid": owner.uid]
            ])
        spec = Spec(original.spec)
    }

    func matches(_ object: ServiceObject) -> Bool {
        Spec(object.spec) == spec
            && object.metadata.ownerReferences?.map(\.uid)
                == metadata.ownerReferences.compactMap { $0["uid"] }
    }

    /// - Parameter existing: the keys of all Services.
    static func name(for original: ServiceObject, besides existing: Set<String>) -> String? {
        let name = original.metadata.name
        let hash = sha256(Array(name.utf8)).bytes.prefix(4).hex
        return ["\(name)-mesh", "\(name.prefix(49))-mesh-\(hash)"].first {
            $0.utf8.count <= 63 && !existing.contains("\(original.metadata.namespace)/\($0)")
        }
    }
}

extension ServiceObject {
    /// The key of the original Service, if this is a companion.
    var companionOf: String? {
        guard hasMeshClass, let name = metadata.labels?[CompanionService.label] else { return nil }
        return "\(metadata.namespace)/\(name)"
    }
}
