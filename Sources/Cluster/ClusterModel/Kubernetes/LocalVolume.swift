/// A PersistentVolume that only one Node can mount.
package struct LocalVolume: Codable, Hashable, Sendable {
    /// One requirement of a volume's node affinity.
    package struct Requirement: Decodable, Sendable {
        let key: String
        let `operator`: String
        let values: [String]?

        package init(key: String, operator: String, values: [String]) {
            self.key = key
            self.operator = `operator`
            self.values = values
        }
    }

    static let hostnameLabel: String = "kubernetes.io/hostname"

    /// Its PersistentVolumeClaim, as `NAMESPACE/NAME`.
    package let claim: String
    package let node: String
    /// Its directory on that machine; absent for a CSI driver's volume.
    package let path: String?

    /// Returns `nil` unless the requirements name exactly one Node.
    package init?(claim: String, requirements: [Requirement], path: String?) {
        let names = requirements.filter {
            [Self.hostnameLabel, "metadata.name"].contains($0.key) && $0.operator == "In"
        }.flatMap { $0.values ?? [] }
        guard Set(names).count == 1, let name = names.first else { return nil }
        self.claim = claim
        self.path = path
        node = name
    }
}

/// A PersistentVolume as the Kubernetes API encodes it.
package struct KubernetesVolume: Decodable, Sendable {
    private struct Spec: Decodable {
        struct Claim: Decodable {
            let namespace: String
            let name: String
        }

        struct Source: Decodable { let path: String }

        struct Affinity: Decodable {
            struct Selector: Decodable { let nodeSelectorTerms: [Term] }

            struct Term: Decodable {
                let matchExpressions: [LocalVolume.Requirement]?
                let matchFields: [LocalVolume.Requirement]?
            }

            let required: Selector?
        }

        let claimRef: Claim?
        let nodeAffinity: Affinity?
        let local: Source?
        let hostPath: Source?
    }

    private struct Status: Decodable { let phase: String? }

    private let spec: Spec
    private let status: Status?

    /// `nil` unless it is local, and bound to a claim.
    package var localVolume: LocalVolume? {
        guard status?.phase == "Bound", let claim = spec.claimRef else { return nil }
        let terms = spec.nodeAffinity?.required?.nodeSelectorTerms ?? []
        return LocalVolume(
            claim: "\(claim.namespace)/\(claim.name)",
            requirements: terms.flatMap { ($0.matchExpressions ?? []) + ($0.matchFields ?? []) },
            path: (spec.local ?? spec.hostPath)?.path)
    }
}
