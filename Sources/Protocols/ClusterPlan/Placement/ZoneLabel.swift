/// The zone label of a Kubernetes Node, which follows the machine's site unless an operator sets it.
package struct ZoneLabel: Hashable, Sendable {
    /// A kubelet may set this on its own Node (`kubeletLabels` in Kubernetes' well_known_labels.go).
    package static let key: String = "topology.kubernetes.io/zone"
    /// Holds the value that the node wrote last.
    package static let annotation: String = "edgevpn-swift/zone"

    private let value: String?
    private let written: String?

    package init(value: String?, written: String?) {
        self.value = value
        self.written = written
    }

    package func needsUpdate(to site: String) -> Bool {
        value != site && (value == nil || value == written)
    }
}
