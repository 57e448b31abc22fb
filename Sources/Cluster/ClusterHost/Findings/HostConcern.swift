import MeshBase

/// Something that the node keeps in order around its datastore. Each has one step and one finding,
/// and its failure does not make the datastore unhealthy.
package enum HostConcern: String, FindingCode, Codable {
    /// The node cannot rotate the log of K3s under OpenRC. (note)
    case logRotation = "log-rotation-failed"
    /// etcd is full, and the node cannot compact or defragment it. (problem)
    case etcdSpace = "etcd-compaction-failed"
    /// This server's etcd has other keys or values than most servers. (problem)
    case etcdData = "etcd-data-differs"
    /// etcd is running, but its database or its write-ahead log has been deleted. (problem)
    case etcdFiles = "etcd-data-deleted"
    /// etcd's data directory is a mount point, which a restore cannot replace. (problem)
    case etcdMount = "etcd-data-mounted"
    /// The node cannot save the list of servers in its state directory. (problem)
    case record = "cluster-record-unsaved"
    /// The node cannot point the datastore's configuration at a live server. (problem)
    case configuration = "datastore-config-outdated"
    /// The node cannot read or update an agent's K3s token or cluster settings. (problem)
    case joinToken = "join-token-outdated"
    /// The node cannot save a rotated K3s server token. (problem)
    case serverToken = "server-token-outdated"
    /// With kubeadm, the node cannot replace the kubelet's expired certificate. (problem)
    case kubeletCertificate = "kubelet-certificate-expired"
    /// A `bootstrap.after` hook failed. (note)
    case afterHook = "bootstrap-hook-failed"
    /// The machine has no route to Kubernetes Services, and the node cannot add one. (problem)
    case serviceRoute = "service-route-failed"
    /// The node cannot write the pod network's files, routes or NAT rules. (problem)
    case podNetwork = "pod-network-failed"
    /// After an adoption, the `kubernetes` Service still lists the server's previous address.
    /// (problem)
    case apiEndpoints = "api-endpoints-stale"
    /// The Kubernetes API rejects the saved labels and taints of a Node that has rejoined.
    /// (problem)
    case nodeMetadata = "node-labels-not-restored"
    /// The Kubernetes API rejects the Node's zone label. (note)
    case siteLabel = "site-label-failed"
    /// The Kubernetes API rejects the mesh's zone for CoreDNS. (problem)
    case coreDNS = "coredns-zone-failed"
    /// The K3s service has a flag, such as `--node-ip`, that overrides the node's settings. (note)
    case serviceFlags = "k3s-flags-conflict"
    /// This machine's Kubernetes Node stays `NotReady`, for example without a network plugin.
    /// `wait-for cluster` does not wait for the Node. (problem)
    case nodeReadiness = "node-not-ready"

    package var section: String { "cluster" }

    /// Whether the step runs only while the datastore responds.
    var needsDatastore: Bool {
        [.apiEndpoints, .nodeMetadata, .siteLabel, .coreDNS, .nodeReadiness].contains(self)
    }

    /// The consecutive failures from which a finding is reported. A write to the API often conflicts
    /// with that of a kubelet that has just registered, and a compaction can disturb etcd's hashes.
    var failureThreshold: Int {
        self != .nodeReadiness && needsDatastore || self == .etcdData ? 3 : 1
    }

    var summary: String {
        switch self {
        case .logRotation: "cannot rotate the datastore's log"
        case .etcdSpace: "cannot free space in etcd"
        case .etcdData: "the etcd data on this machine is damaged"
        case .etcdFiles: "etcd runs on deleted files, so a restart would lose this server's data"
        case .etcdMount: "a restore or a rejoin cannot replace etcd's data"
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
        case .serviceFlags: "flags of the K3s service override the settings for the mesh"
        case .nodeReadiness: "Kubernetes starts no pods on this machine"
        }
    }

    var level: Diagnostic.Level {
        [.logRotation, .siteLabel, .afterHook, .serviceFlags].contains(self) ? .note : .problem
    }

    /// What the cause most often calls for.
    var advice: String {
        switch self {
        case .logRotation, .record, .joinToken, .serverToken:
            "free disk space, or make that path writable"
        case .etcdSpace: "free disk space on every server, or delete objects from the datastore"
        case .etcdData: "run `edgevpn-swift cluster rejoin` to copy the other servers' data"
        case .etcdFiles:
            "with three or more servers, run `edgevpn-swift cluster rejoin`; otherwise, run `edgevpn-swift cluster snapshot save` before any restart, and restore that snapshot"
        case .etcdMount: "move the whole state directory to that disk, and mount the disk there"
        case .configuration: "correct that file, or make it writable"
        case .kubeletCertificate: "check this machine's clock and the files in /etc/kubernetes/pki"
        case .afterHook: "correct the hook and run it yourself"
        case .serviceFlags:
            "remove them from the service, keep cluster-wide ones in K3s' config.yaml, and restart K3s"
        case .nodeReadiness:
            "install your network plugin if the cluster has none yet, or find the cause with `kubectl describe node`"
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
