import AccessPolicy
import MeshBase
import MeshNode
import NetAddress

/// Resolves a destination to the addresses that a client would connect to, so that the packet
/// filter identifies it.
extension AccessExplainer {
    /// Accepts what ``parties(named:)`` does, and the DNS names in `zone`.
    package func destinations(named text: String, zone: String) throws(ConfigError) -> [Party] {
        let name = canonicalMachineName(text, zone: zone)
        if let selector = AccessSelector(service: name) { return try services(selector, name) }
        let isDefined = name == text.lowercased() && (scope.defined(name) != nil || name == "all")
        let (addresses, isReserved) = scope.roster.resolve(name)
        guard !isDefined, IPAddress(name) == nil, IPPrefix(name) == nil,
            isReserved || !addresses.isEmpty
        else { return try parties(named: name) }
        if !isReserved {
            let machine = try scope.machine(name)
            if machine != nil || !scope.guestKeys(named: name).isEmpty {
                return try parties(named: name)
            }
        }
        guard !addresses.isEmpty else { throw unpublished(name) }
        return addresses.map { party(at: $0, named: name) }
    }

    private func services(_ selector: AccessSelector, _ name: String) throws(ConfigError) -> [Party]
    {
        // A wildcard also stands for the Services that do not exist yet.
        var found = name.hasSuffix("*") ? try parties(named: name) : []
        for service in scope.roster.services {
            guard let own = service.policyName,
                AccessEndpoint(service: own).selectors.contains(selector)
            else { continue }
            let addresses = service.addresses.prefix(service.kind == .external ? .max : 1)
            found += addresses.map { party(at: $0, named: own) }
        }
        guard !found.isEmpty else { throw unpublished(name) }
        return found
    }

    private func party(at address: IPAddress, named name: String) -> Party {
        var found = party(at: address)
        if found.label != name { found.label = "\(name) at \(found.label)" }
        return found
    }

    private func unpublished(_ name: String) -> ConfigError {
        ConfigError(
            path: "", message: "\(shown(name)) has no address in the mesh",
            fix: "run `edgevpn-swift status` to list the Services; to check a rule for a future "
                + "Service, add a test to the policy file")
    }
}
