import HostNetwork
import MeshBase
import MeshNode

/// Where a Service is reachable in spite of a restriction, and which names the cluster takes.
extension Diagnosis {
    private static let exposedServiceLimit: Int = 5

    var serviceAccessFindings: [Diagnostic] {
        [exposedServices, hiddenSearchDomains].compactMap { $0 }
    }

    private var exposedServices: Diagnostic? {
        let destinations = access?.policy?.rules.flatMap(\.to) ?? []
        let exposed = (status.services ?? []).filter {
            $0.otherAddresses != nil && $0.isRestricted(destinations: destinations)
        }
        guard !exposed.isEmpty else { return nil }
        let listed = exposed.prefix(Self.exposedServiceLimit).map { service -> String in
            let address = service.otherAddresses?.first.map { " at \($0)" }
            return service.id + (address ?? "")
        }
        let more = exposed.count > listed.count ? " and \(exposed.count - listed.count) more" : ""
        return Diagnostic(
            .serviceExposed,
            "another load balancer also serves \(listed.joined(separator: ", "))\(more); its "
                + "addresses and the NodePorts stay open to the LAN, and no svc/ rule applies there",
            remedy: Remedy(
                .manual(
                    "create it again with `loadBalancerClass: \(ServicePlan.loadBalancerClass)`"),
                "if a Service should be reachable only in the mesh"))
    }

    /// The zone comes first in the search list, so its wildcard resolves the LAN's short names too.
    private var hiddenSearchDomains: Diagnostic? {
        let search = (probes.resolver?.search ?? []).filter { $0 != "." }
        let names = Set((status.services ?? []).flatMap(\.names))
        guard let zone = search.first(where: { names.contains("*.\($0)") }),
            let other = search.last, other != zone
        else { return nil }
        return Diagnostic(
            .searchDomainsHidden,
            "the cluster's host *.\(zone) resolves every short name before \(other) is searched",
            remedy: Remedy(.manual("change that host to *.apps.\(zone)")).or(
                .manual("use full names such as NAME.\(other)")))
    }
}

extension ServiceModel {
    /// K3s' ServiceLB serves every Service by default, which matters only for a restricted one.
    ///
    /// - Parameter destinations: those of all rules of the access policy.
    fileprivate func isRestricted(destinations: [String]) -> Bool {
        let names = ["svc/*", "svc/\(id.prefix { $0 != "/" })/*", "svc/\(id)"]
        return restrictsSources == true || destinations.contains(where: names.contains)
    }
}
