import MeshBase
import MeshNode
import ProcessSupport

/// A Kubernetes Service or Ingress that has names in the mesh.
package struct ServiceModel: Codable, Hashable, Sendable {
    /// `NAMESPACE/NAME`.
    package var id: String
    /// `Service`, `Ingress` or `HTTPRoute`.
    package var kind: String
    package var names: [String]
    package var addresses: [String]
    /// Such as `tcp/80`.
    package var ports: [String]
    /// The machines that can serve it. Absent unless the mesh is its load balancer.
    package var readyMachines: [String]?
    /// The machine to which this node sends its packets.
    package var via: String?
    /// Present if another load balancer serves it. `svc/` rules do not apply at these addresses.
    package var otherAddresses: [String]?
    /// Present if it has `loadBalancerSourceRanges`.
    package var restrictsSources: Bool?

    init(_ status: ServiceStatus, names hostnames: [NodeID: String]) {
        let service = status.service
        id = "\(service.namespace)/\(service.name)"
        kind = service.kind != .ingress ? "Service" : service.isRoute ? "HTTPRoute" : "Ingress"
        names = status.names
        addresses = service.addresses.map(\.description)
        ports = service.ports.map { "\($0.isUDP ? "udp" : "tcp")/\($0.number)" }
        if service.kind == .external {
            otherAddresses = addresses
        } else if service.exposure.contains(.otherBalancer) {
            otherAddresses = service.otherAddresses.map(\.description)
        }
        if service.exposure.contains(.restrictedSources) { restrictsSources = true }
        guard service.kind == .balanced else { return }
        readyMachines = status.readyMachines.map { hostnames[$0] ?? $0.short }.sorted()
        via = status.nextHop.map { hostnames[$0] ?? $0.short }
    }

    package var summary: String {
        let ready = readyMachines.map {
            $0.isEmpty ? "; no machine is ready" : "; ready on \($0.joined(separator: ", "))"
        }
        return "\(names.isEmpty ? id : names.joined(separator: ", ")) at "
            + (addresses + ports).joined(separator: " ") + (ready ?? "")
    }
}

extension Diagnosis {
    private static let serviceLimit: Int = 10

    /// Only a server knows whether a Service was scaled to zero. On other machines, it is a note.
    var serviceFindings: [Diagnostic] {
        let services = status.services ?? []
        let unready = details.downServices == nil ? services.filter { $0.readyMachines == [] } : []
        var findings = unready.prefix(Self.serviceLimit).map {
            Diagnostic(
                .serviceUnready, $0.summary,
                remedy: Remedy(.manual("check the pods of the Service \($0.id)")))
        }
        findings += (details.downServices ?? []).prefix(Self.serviceLimit).map {
            Diagnostic(
                .serviceDown, "every pod of the Service \($0.printable) is down",
                remedy: Remedy(
                    .manual("find the cause with `kubectl describe pods` in its namespace")))
        }
        findings += services.filter { $0.readyMachines != [] }.prefix(Self.serviceLimit).map {
            Diagnostic(.servicePublished, $0.summary)
        }
        if let failure = details.serviceFailure {
            findings.append(
                Diagnostic(
                    .servicesUnwatched,
                    "this server cannot watch the cluster's Services: \(failure)"))
        }
        return findings + serviceOutcomeFindings
    }
}
