import MeshBase

/// The findings that `status` also lists. The first of two levels is for the affected machine.
extension FindingCode {
    /// No majority of the servers responds to this machine. See
    /// [The cluster is down](docs/troubleshooting.md#the-cluster-is-down).
    package static let quorumLost = Self("quorum-lost", .cluster, .outage)
    /// Datastores are restarting for a restore, an upgrade or a token rotation. Three minutes after
    /// the last step, any remaining failure is reported under its own code.
    package static let maintenance = Self(
        "maintenance", .cluster, .outage, .note, remedy: .awaitingDatastore)
    /// A machine is in the cluster, but its node runs without the `cluster` option or with
    /// `role: none`.
    package static let datastoreNotConfigured = Self("datastore-not-configured", .cluster, .problem)
    /// After `k3s token rotate`, running servers reject the new token. No agent is promoted, and
    /// `cluster move` and a server's `cluster rejoin` are rejected.
    package static let serverTokenNotLoaded = Self(
        "server-token-not-loaded", .cluster, .note,
        text: "no server can join, because the servers have not loaded the rotated server token")
    /// etcd has reached its quota. The servers try an
    /// [automatic repair](docs/reference/failures.md#automatic-repairs-of-etcd).
    package static let datastoreFull = Self(
        "datastore-full", .cluster, .outage,
        text: "etcd has reached its quota, and rejects all writes",
        remedy: Remedy(
            waitingBecause:
                "the servers compact and defragment etcd, and clear its alarm if that frees space"
        )
        .or(.manual("delete the data that you no longer need"), "if this persists")
        .or(
            .manual(
                "raise etcd's quota-backend-bytes on every server, restart etcd, and run `etcdctl alarm disarm`"
            ), "if you need all of it"))
    /// etcd has raised the alarm CORRUPT, or an unknown one. You must
    /// [disarm it](docs/reference/failures.md#alarms-of-etcd).
    package static let datastoreAlarm = Self("datastore-alarm", .cluster, .outage)
    /// A server's node is stopped or unreachable.
    package static let serverDown = Self("server-down", .cluster, .problem)
    /// A server's node is running, but its datastore does not respond.
    package static let serverFailing = Self("server-failing", .cluster, .outage, .problem)
    /// The datastore on this machine is starting. After three minutes, it counts as failing.
    package static let datastoreStarting = Self(
        "starting", .cluster, .outage,
        text: "the datastore on this machine is starting and has not responded yet",
        remedy: .awaitingDatastore, explainedBy: obstaclesToStart)
    /// The datastore does not list this server as a voting member.
    package static let notAMember = Self(
        "not-a-member", .cluster, .outage,
        text: "this machine is not a voting member of the datastore",
        remedy: Remedy(waitingBecause: "a server that was removed rejoins automatically"))
    /// This machine is being removed from the datastore.
    package static let leaving = Self(
        "leaving", .cluster, .outage, text: "this machine is being removed from the datastore",
        remedy: Remedy(
            waitingBecause: "another server removes this machine as soon as one is ready"))
    /// A machine was admitted as a server, but never started or never caught up.
    package static let serverNotStarted = Self("server-not-started", .cluster, .problem)
    /// A machine runs as a server, but the datastore lists it as an agent.
    package static let serverListedAsAgent = Self("server-listed-as-agent", .cluster, .problem)
    /// The datastore lists a member that is not a node of this mesh.
    package static let memberUnknown = Self("member-unknown", .cluster, .problem)
    /// A machine was revoked, but the datastore still lists it.
    package static let memberRevoked = Self("member-withdrawn", .cluster, .problem)
    /// An agent's node is stopped or unreachable.
    package static let agentDown = Self("agent-down", .cluster, .note)
    /// An agent's node is running, but the agent cannot reach the datastore.
    package static let agentFailing = Self("agent-failing", .cluster, .outage, .problem)
    /// A node has detected a split brain, conflicting votes or different bootstrap policies, and
    /// takes no part in a bootstrap.
    package static let alarm = Self("alarm", .cluster, .outage, .problem)
    /// A machine has a datastore that this mesh did not bootstrap. To keep a K3s,
    /// [adopt it](docs/guides/adopt-k3s.md).
    package static let foreignDatastore = Self("foreign-datastore", .cluster, .outage, .problem)
    /// A machine [cannot join](docs/troubleshooting.md#a-machine-does-not-join-the-cluster) the
    /// datastore.
    package static let joinStuck = Self("join-stuck", .cluster, .outage, .problem)
    /// This machine is the founder, but its datastore fails to start.
    package static let bootstrapFailing = Self("founding-failing", .cluster, .outage)
    /// This machine was revoked.
    package static let revokedFromCluster = Self(
        "withdrawn", .cluster, .outage, text: "this machine was revoked with the admin key",
        remedy: Remedy(.manual("stop this node"))
            .or(Remedy.rejoinAsNewMachine("if this machine should be a member again")))
    /// Half or more of the lease voters are down, so `lock`, `elect`, `cluster upgrade` and
    /// `cluster move` do not work. Start them, or
    /// [appoint new voters](docs/guides/repair-a-cluster.md#replace-lost-voters).
    package static let leaseVotersLost = Self("lease-voters-lost", .cluster, .problem, .starting)
    /// No machine that voted for the bootstrap is still a member, so new machines cannot verify the
    /// cluster.
    package static let votersLost = Self(
        "voters-lost", .cluster, .problem,
        text: "new machines cannot join the cluster, because no machine that voted for its "
            + "bootstrap is still a member",
        remedy: Remedy(.run(.clusterAppoint, on: .thisMachine)))
    /// A reboot is pending, or a [drain](docs/reference/planned-changes.md#the-drain) waits for a pod.
    package static let plannedChange = Self(
        "planned-change", .cluster, .note, remedy: .awaitingTurn)
    /// A machine has not returned to service after `cluster reboot`, so the other reboots wait.
    package static let rebootUnfinished = Self("reboot-unfinished", .cluster, .problem)
    /// The cluster has fewer servers than the policy specifies.
    package static let serversMissing = Self("servers-missing", .cluster, .note)
    /// The cluster spans several [sites](docs/reference/sites.md), and has no quorum without one of
    /// them.
    package static let criticalSite = Self("critical-site", .cluster, .note)
    /// A majority of the servers reach each other only through one relay.
    package static let criticalRelay = Self("critical-relay", .cluster, .note)
    /// The cluster is scaling down, or a server move is in progress or was interrupted.
    package static let extraServer = Self("extra-server", .cluster, .note)
    /// Writes are slow, because etcd's leadership has not
    /// [moved](docs/reference/sites.md#the-leader) to the site with the most servers for five
    /// minutes. Only servers report it.
    package static let remoteLeader = Self("remote-leader", .cluster, .note)
    /// Snapshots are off or were missed twice, a certificate expires within 30 days or was not
    /// renewed, K3s versions differ, or images are missing.
    package static let upkeep = Self("upkeep", .cluster, .note)
    /// A machine's firewall drops traffic from the mesh, for example to the datastore's ports.
    package static let firewallDrops = Self("firewall", .cluster, .problem)

    /// The findings that explain why a machine is not a working part of the cluster.
    package static let clusterFailures: [FindingCode] = [
        .quorumLost, .maintenance, .datastoreNotConfigured, .datastoreFull, .serverDown,
        .serverFailing, .datastoreStarting, .notAMember, .leaving, .serverNotStarted,
        .serverListedAsAgent, .memberUnknown, .memberRevoked, .agentFailing, .alarm,
        .foreignDatastore, .joinStuck, .bootstrapFailing, .revokedFromCluster, .datastoreAlarm,
    ]
}

extension Remedy {
    init(waitingBecause reason: String) {
        self.init(.wait(ClusterTiming.bootLimit, because: reason))
    }

    static let awaitingTurn: Remedy = Remedy(
        waitingBecause:
            "the planned changes continue one at a time, and `edgevpn-swift cluster status` lists them"
    )

    fileprivate static let awaitingDatastore: Remedy = Remedy(
        waitingBecause: "`edgevpn-swift wait-for cluster` returns when the datastore is ready")
}
