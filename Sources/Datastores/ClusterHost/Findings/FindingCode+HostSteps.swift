import MeshBase

/// What the node keeps in order around its datastore. Each has one step, whose failure does not make
/// the datastore unhealthy.
extension FindingCode {
    /// The node cannot rotate the log of K3s under OpenRC.
    static let logRotation = Self(
        "log-rotation-failed", .cluster, .note, text: "cannot rotate the datastore's log",
        remedy: Remedy(retrying: "free disk space, or make that path writable"))
    /// etcd is full, and the node cannot compact or defragment it.
    static let etcdSpace = Self(
        "etcd-compaction-failed", .cluster, .problem, text: "cannot free space in etcd",
        remedy: Remedy(
            retrying: "free disk space on every server, or delete objects from the datastore"))
    /// This server's etcd has other keys or values than most servers, so it stops and rejoins. A note
    /// remains until you delete the renamed data.
    static let etcdData = Self(
        "etcd-data-differs", .cluster, .problem, .note,
        text: "the etcd data on this machine is damaged",
        remedy: Remedy(.run(.clusterRejoin, on: .thisMachine), "if it does not rejoin by itself"),
        after: repeatedFailure)
    /// Another server's etcd has other keys or values than most servers.
    static let etcdDataElsewhere = Self(
        "etcd-data-differs-elsewhere", .cluster, .problem,
        text: "the etcd data on another server is damaged, so no server can join",
        remedy: Remedy(
            .run(.clusterRejoin, on: .described("that server")), "if it does not rejoin by itself"),
        after: repeatedFailure)
    /// The servers have different keys or values, and no majority agrees.
    static let etcdDataUndecided = Self(
        "etcd-data-undecided", .cluster, .problem,
        text: "the servers have different etcd data, so no server can join",
        remedy: Remedy(.manual("compare their keys with `etcdctl get --consistency=s`"))
            .then(.run(.clusterRestore(without: []), on: .described("the server that is intact"))),
        after: repeatedFailure)
    /// etcd is running, but its database or its write-ahead log has been deleted.
    static let etcdFiles = Self(
        "etcd-data-deleted", .cluster, .problem,
        text: "etcd runs on deleted files, so a restart would lose this server's data",
        remedy: Remedy(
            .run(.clusterRejoin, on: .thisMachine), "if the cluster has three or more servers"
        )
        .or(.local(.saveSnapshot), "if the cluster has one or two servers, and before any restart")
        .then(.run(.clusterRestoreSnapshot("SNAPSHOT"), on: .thisMachine)))
    /// A plain etcd is running, but its binary has been removed.
    static let etcdBinary = Self(
        "etcd-binary-missing", .cluster, .problem, text: "etcd will not start again",
        remedy: Remedy(.manual("install the cluster's version of etcd on this machine")),
        after: repeatedFailure)
    /// etcd's data directory is a mount point, which a restore cannot replace.
    static let etcdMount = Self(
        "etcd-data-mounted", .cluster, .problem,
        text: "a restore or a rejoin cannot replace etcd's data",
        remedy: Remedy(
            .manual("move the whole state directory to that disk, and mount the disk there")))
    /// The node cannot save the list of servers in its state directory.
    static let clusterRecord = Self(
        "cluster-record-unsaved", .cluster, .problem,
        text: "cannot save the list of servers for the next start",
        remedy: Remedy(retrying: "free disk space, or make that path writable"))
    /// The node cannot point the datastore's configuration at a live server.
    static let datastoreConfig = Self(
        "datastore-config-outdated", .cluster, .problem,
        text: "cannot update the datastore's configuration for its next start",
        remedy: Remedy(retrying: "correct that file, or make it writable"))
    /// The node cannot read or update an agent's K3s token or cluster settings.
    static let joinToken = Self(
        "join-token-outdated", .cluster, .problem,
        text: "cannot update this agent's join token and cluster settings",
        remedy: Remedy(retrying: "free disk space, or make that path writable"))
    /// The node cannot save a rotated K3s server token.
    static let serverToken = Self(
        "server-token-outdated", .cluster, .problem, text: "cannot adopt the rotated server token",
        remedy: Remedy(retrying: "free disk space, or make that path writable"))
    /// With kubeadm, the node cannot replace the kubelet's expired certificate.
    static let kubeletCertificate = Self(
        "kubelet-certificate-expired", .cluster, .problem,
        text: "cannot replace the kubelet's certificate",
        remedy: Remedy(retrying: "check this machine's clock and the files in /etc/kubernetes/pki"))
    /// A `bootstrap.after` hook failed.
    static let afterHook = Self(
        "bootstrap-hook-failed", .cluster, .note, text: "a bootstrap hook failed",
        remedy: Remedy(.manual("correct the hook and run it yourself")))
    /// The machine has no route to Kubernetes Services, and the node cannot add one.
    static let serviceRoute = Self(
        "service-route-failed", .cluster, .problem,
        text: "cannot add a route to Kubernetes Services",
        remedy: Remedy(retrying: "give this machine a default route"))
    /// The node cannot write the pod network's files, routes or NAT rules.
    static let podNetwork = Self(
        "pod-network-failed", .cluster, .problem, text: "cannot set up this machine's pod network",
        remedy: Remedy(
            retrying: "correct that file, or load the kernel's modules for NAT and bridges"))
    /// After an adoption, the `kubernetes` Service still lists the server's previous address.
    static let apiEndpoints = Self(
        "api-endpoints-stale", .cluster, .problem,
        text: "cannot remove the previous address from the `kubernetes` Service",
        remedy: Remedy(retrying: "check etcd's messages in the log of K3s"), after: repeatedFailure)
    /// The Kubernetes API rejects the saved labels and taints of a Node that has rejoined.
    static let nodeMetadata = Self(
        "node-labels-not-restored", .cluster, .problem,
        text: "cannot restore the labels and taints of a Node that has rejoined",
        remedy: Remedy(retrying: "check whether an admission webhook or policy rejects the change"),
        after: repeatedFailure)
    /// A [local volume](docs/reference/planned-changes.md#a-replacement-inherits-the-node) is tied to a Node
    /// that no longer exists. Only servers report it.
    static let volumeWithoutNode = Self(
        "volume-without-node", .cluster, .problem,
        text: "a volume is tied to a missing Node, so its pod cannot start",
        remedy: Remedy(
            .manual(
                "copy its files to a machine with that Node's hostname, and add the machine to the cluster"
            )
        )
        .or(.run(.clusterRejoin, on: .described("that machine")), "if it has joined already")
        .or(.manual("delete the claim"), "if you no longer need the data"),
        // A machine that changes its role has no Node for a while.
        after: Diagnostic.Streak(.seconds(180)))

    /// The node cannot delete the cluster's keys from the renamed data of a previous server.
    static let serverCredentials = Self(
        "server-credentials-kept", .cluster, .problem,
        text: "this machine is no longer a server, but has the cluster's keys",
        remedy: Remedy(retrying: "make that path writable"))
    /// The Kubernetes API rejects the Node's zone label.
    static let siteLabel = Self(
        "site-label-failed", .cluster, .note, text: "cannot label the Node with its site",
        remedy: Remedy(retrying: "check whether an admission webhook or policy rejects the change"),
        after: repeatedFailure)
    /// The Kubernetes API rejects the mesh's zone for CoreDNS.
    static let coreDNS = Self(
        "coredns-zone-failed", .cluster, .problem, text: "cannot add the mesh's zone to CoreDNS",
        remedy: Remedy(retrying: "check whether an admission webhook or policy rejects the change"),
        after: repeatedFailure)
    /// The K3s service has a flag, such as `--node-ip`, that overrides the node's settings.
    static let serviceFlags = Self(
        "k3s-flags-conflict", .cluster, .note,
        text: "flags of the K3s service override the settings for the mesh",
        remedy: Remedy(
            .manual(
                "remove them from the service, keep cluster-wide ones in K3s' config.yaml, and restart K3s"
            )))
    /// This machine's Kubernetes Node stays `NotReady`, for example without a network plugin.
    /// `wait-for cluster` does not wait for the Node.
    static let nodeReadiness = Self(
        "node-not-ready", .cluster, .problem, text: "Kubernetes starts no pods on this machine",
        remedy: Remedy(
            .manual(
                "install your network plugin if the cluster has none yet, or find the cause with `kubectl describe node`"
            )), after: Diagnostic.Streak(.seconds(25)))

    /// A write to the API often conflicts with that of a kubelet that has just registered, and a
    /// compaction can disturb etcd's hashes.
    private static let repeatedFailure: Diagnostic.Streak = Diagnostic.Streak(checks: 3)

    /// Whether the step runs only while the datastore responds.
    var needsDatastore: Bool {
        [.apiEndpoints, .nodeMetadata, .siteLabel, .coreDNS, .nodeReadiness, .volumeWithoutNode]
            .contains(self)
    }
}

extension Remedy {
    fileprivate init(retrying advice: String) {
        self.init(.manual("\(advice); the node retries automatically"))
    }
}
