import NetAddress

/// The fields that ``ServicePlan`` reads from a Service, an EndpointSlice, an Ingress, a Gateway or
/// an HTTPRoute.
package struct ServiceObject: Decodable, Sendable {
    package struct Metadata: Decodable, Sendable {
        struct Owner: Decodable { let uid: String }

        let name: String
        let namespace: String
        let uid: String?
        let resourceVersion: String?
        let creationTimestamp: String?
        let deletionTimestamp: String?
        let finalizers: [String]?
        let ownerReferences: [Owner]?
        let labels: [String: String]?
        let annotations: [String: String]?
    }

    struct Spec: Decodable {
        struct Port: Decodable {
            let name: String?
            let `protocol`: String?
            let port: UInt16
            let targetPort: CompanionService.TargetPort?
            let nodePort: UInt16?
        }

        struct Rule: Decodable { let host: String? }

        struct Listener: Decodable {
            let name: String
            let hostname: String?
            let port: UInt16
        }

        let type: String?
        let loadBalancerClass: String?
        let loadBalancerIP: String?
        let loadBalancerSourceRanges: [String]?
        let clusterIP: String?
        let externalIPs: [String]?
        let ipFamilies: [String]?
        let ports: [Port]?
        let selector: [String: String]?
        let externalTrafficPolicy: String?
        let sessionAffinity: String?
        let sessionAffinityConfig: [String: [String: Int]]?
        let publishNotReadyAddresses: Bool?
        let rules: [Rule]?
        let listeners: [Listener]?
        let hostnames: [String]?
    }

    struct Status: Decodable {
        struct Address: Decodable {
            let ip: String?
            let hostname: String?
        }

        struct LoadBalancer: Decodable { let ingress: [Address]? }
        struct GatewayAddress: Decodable { let value: String }

        struct Parent: Decodable {
            struct Reference: Decodable {
                let name: String
                let namespace: String?
                let sectionName: String?
            }

            struct Condition: Decodable {
                let type: String
                let status: String
            }

            let parentRef: Reference
            let conditions: [Condition]?
        }

        let loadBalancer: LoadBalancer?
        let addresses: [GatewayAddress]?
        let parents: [Parent]?
    }

    struct Endpoint: Decodable {
        struct Conditions: Decodable { let ready: Bool? }

        let nodeName: String?
        let conditions: Conditions?
    }

    let metadata: Metadata
    let spec: Spec?
    let status: Status?
    let endpoints: [Endpoint]?

    var key: String { "\(metadata.namespace)/\(metadata.name)" }
    var ingress: [Status.Address] { status?.loadBalancer?.ingress ?? [] }

    /// The IP addresses and hostnames in the status.
    var locations: Set<String> {
        Set(ingress.compactMap { $0.ip ?? $0.hostname } + (status?.addresses ?? []).map(\.value))
    }

    /// A Service's name in the zone, with a final dot. In a status, it marks the address as the mesh's.
    var marker: String { "\(metadata.name).\(metadata.namespace).svc." }

    var hasMeshClass: Bool { spec?.loadBalancerClass == ServicePlan.loadBalancerClass }

    /// K3s' ServiceLB and cloud providers add it long before they write a status.
    var hasCloudFinalizer: Bool {
        metadata.finalizers?.contains("service.kubernetes.io/load-balancer-cleanup") == true
    }

    /// The address that the mesh wrote to a Service's status.
    var meshAddress: IPAddress? {
        guard ingress.count == 1, let entry = ingress.first,
            hasMeshClass || entry.hostname?.hasPrefix(marker) == true
        else { return nil }
        return entry.ip.flatMap { IPAddress($0) }
    }

    func reference(_ kind: ObjectReference.Kind = .service) -> ObjectReference {
        ObjectReference(
            kind: kind, namespace: metadata.namespace, name: metadata.name, uid: metadata.uid ?? key
        )
    }
}

/// Identifies a Kubernetes object.
package struct ObjectReference: Hashable, Sendable {
    package enum Kind: String, Sendable {
        case service = "Service"
        case ingress = "Ingress"
        case httpRoute = "HTTPRoute"

        package var apiVersion: String {
            switch self {
            case .service: "v1"
            case .ingress: "networking.k8s.io/v1"
            case .httpRoute: "gateway.networking.k8s.io/v1"
            }
        }
    }

    package let kind: Kind
    package let namespace: String
    package let name: String
    package let uid: String

    /// Such as `Service default/web`.
    package var label: String { "\(kind.rawValue) \(namespace)/\(name)" }
}

extension [ServiceObject] {
    /// Without the objects that are being deleted.
    var oldestFirst: [ServiceObject] {
        filter { $0.metadata.deletionTimestamp == nil }.map {
            ("\($0.metadata.creationTimestamp ?? "") \($0.key)", $0)
        }.sorted { $0.0 < $1.0 }.map(\.1)
    }
}
