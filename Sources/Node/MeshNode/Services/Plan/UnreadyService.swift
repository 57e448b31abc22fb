/// A Service with a selector and no ready endpoint. Only its Pods show whether it was scaled to zero,
/// because a Pod that is not scheduled is no endpoint.
package struct UnreadyService: Hashable, Sendable {
    package let namespace: String
    package let name: String
    package let selector: [String: String]

    package var id: String { "\(namespace)/\(name)" }

    /// - Parameter ready: the keys of the Services that have a ready endpoint.
    static func list(_ services: [ServiceObject], ready: (String) -> Bool) -> [UnreadyService] {
        services.oldestFirst.compactMap { service in
            guard let selector = service.spec?.selector, !selector.isEmpty,
                service.companionOf == nil,
                service.spec?.type != "ExternalName", !ready(service.key)
            else { return nil }
            return UnreadyService(
                namespace: service.metadata.namespace, name: service.metadata.name,
                selector: selector)
        }
    }
}
