import MeshBase

/// Something that the node keeps in order around its datastore. Each has one step and one finding,
/// and its failure does not make the datastore unhealthy.
package enum HostConcern: String, FindingCode, Codable {
    case logRotation = "log-rotation-failed"
    case etcdSpace = "etcd-compaction-failed"
    case record = "cluster-record-unsaved"
    case configuration = "datastore-config-outdated"
    case joinToken = "join-token-outdated"
    case serverToken = "server-token-outdated"
    case kubeletCertificate = "kubelet-certificate-expired"
    case afterHook = "bootstrap-hook-failed"
    case serviceRoute = "service-route-failed"
    case podNetwork = "pod-network-failed"
    case apiEndpoints = "api-endpoints-stale"
    case nodeMetadata = "node-labels-not-restored"
    case siteLabel = "site-label-failed"
    case coreDNS = "coredns-zone-failed"

    package var section: String { "cluster" }

    /// Whether the step runs only while the datastore responds.
    var needsDatastore: Bool {
        [.apiEndpoints, .nodeMetadata, .siteLabel, .coreDNS].contains(self)
    }

    /// The consecutive failures from which a finding is reported. A write to the API often conflicts
    /// with that of a kubelet that has just registered.
    var failureThreshold: Int { needsDatastore ? 3 : 1 }

    var summary: String {
        switch self {
        case .logRotation: "cannot rotate the datastore's log"
        case .etcdSpace: "cannot free space in etcd"
        case .record: "cannot save the list of servers for the next start"
        case .configuration: "cannot update the datastore's configuration for its next start"
        case .joinToken: "cannot update this agent's join token and cluster settings"
        case .serverToken: "cannot adopt the rotated server token"
        case .kubeletCertificate: "cannot replace the kubelet's certificate"
        case .afterHook: "a bootstrap hook failed"
        case .serviceRoute: "cannot add a route to Kubernetes Services"
        case .podNetwork: "cannot set up this machine's pod network"
        case .apiEndpoints: "cannot remove the previous address from the `kubernetes` Service"
        case .nodeMetadata: "cannot restore the labels and taints of a Node that has rejoined"
        case .siteLabel: "cannot label the Node with its site"
        case .coreDNS: "cannot add the mesh's zone to CoreDNS"
        }
    }

    var level: Diagnostic.Level {
        [.logRotation, .siteLabel, .afterHook].contains(self) ? .note : .problem
    }

    /// What the cause most often calls for.
    var advice: String {
        switch self {
        case .logRotation, .record, .joinToken, .serverToken:
            "free disk space, or make that path writable"
        case .etcdSpace: "free disk space on every server, or delete objects from the datastore"
        case .configuration: "correct that file, or make it writable"
        case .kubeletCertificate: "check this machine's clock and the files in /etc/kubernetes/pki"
        case .afterHook: "correct the hook and run it yourself"
        case .serviceRoute: "give this machine a default route"
        case .podNetwork: "correct that file, or load the kernel's modules for NAT and bridges"
        case .apiEndpoints: "check etcd's messages in the log of K3s"
        case .nodeMetadata, .siteLabel, .coreDNS:
            "check whether an admission webhook or policy rejects the change"
        }
    }
}

/// A step that the node repeats, and that changes nothing if all is in order.
struct HostStep {
    let concern: HostConcern
    let run: () throws(HostFailure) -> Void

    init(_ concern: HostConcern, _ run: @escaping () throws(HostFailure) -> Void) {
        self.concern = concern
        self.run = run
    }
}
