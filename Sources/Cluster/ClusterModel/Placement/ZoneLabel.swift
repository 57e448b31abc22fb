/// The labels that show a machine's site on its Kubernetes Node.
///
/// The standard zone label is set only for an explicit site. The kubelet rejects the registration
/// of a CSI driver that reports another zone, and volumes stay tied to the value that they got.
package struct ZoneLabel: Hashable, Sendable {
    /// A kubelet may set this on its own Node (`kubeletLabels` in Kubernetes' well_known_labels.go).
    package static let key: String = "topology.kubernetes.io/zone"
    /// Holds the zone that the node wrote last.
    package static let annotation: String = "edgevpn-swift/zone"
    /// Always holds the site, whether it is explicit or inferred.
    package static let siteKey: String = "edgevpn-swift/site"

    /// A merge patch for a Node's metadata.
    package struct Changes: Hashable, Sendable {
        package var labels: [String: String] = [:]
        /// `nil` deletes an annotation.
        package var annotations: [String: String?] = [:]
    }

    private let value: String?
    private let written: String?
    private let site: String?

    package init(_ metadata: KubernetesMetadata) {
        value = metadata.labels?[Self.key]
        written = metadata.annotations?[Self.annotation]
        site = metadata.labels?[Self.siteKey]
    }

    /// Whether the Node has a zone, and the node wrote it.
    var isOwn: Bool { value != nil && value == written }

    /// Returns `nil` if the Node needs no change.
    package func changes(for site: String, isExplicit: Bool) -> Changes? {
        var changes = Changes()
        if self.site != site { changes.labels[Self.siteKey] = site }
        if isExplicit, value != site, value == nil || isOwn {
            changes.labels[Self.key] = site
            changes.annotations[Self.annotation] = site
        } else if written != nil, !isOwn {
            // The label was deleted or replaced. It stays another's even if it gets that value again.
            changes.annotations[Self.annotation] = .some(nil)
        }
        return changes == Changes() ? nil : changes
    }
}
