import Configuration
import HTTPAPI
import Operations

/// A route in docs/reference/openapi.json. The path and the schemas come from the operation's type.
struct DocumentedRoute {
    let route: String
    let id: String
    let summary: String
    var details: String?
    var request: (any Decodable.Type)?
    /// `nil` for plain text.
    var response: (any Decodable.Type)?
    /// Descriptions of the query parameters, which are all unsigned integers.
    var query: [String: String] = [:]
}

extension DocumentedRoute {
    /// - Parameter request: the body's type, if it is not the operation itself.
    fileprivate init<Action: NodeOperation>(
        _ type: Action.Type, _ id: String, _ summary: String, _ details: String? = nil,
        request: (any Decodable.Type)? = nil, query: [String: String] = [:]
    ) {
        self.init(
            route: Action.route.description, id: id, summary: summary, details: details,
            request: request ?? (type as? any Decodable.Type), response: Action.Answer.self,
            query: query)
    }

    static var all: [DocumentedRoute] { node + fleet + cluster + network + ledger + edgevpn }

    private static var node: [DocumentedRoute] {
        [
            Self(ShowStatus.self, "getStatus", "Get the status of the node, peers and cluster"),
            Self(
                RunDoctor.self, "getDoctor", "Diagnose the node and its machine",
                "Each finding has a stable `code`. The probes can take several seconds, and "
                    + "concurrent requests share one run."),
            Self(
                ListLogs.self, "listLogs", "List recent log messages", "Requires full access.",
                query: ["after": "List only the messages after this value of `last`."]),
            Self(ListPeers.self, "listPeers", "List peers"),
            Self(
                PingMachine.self, "ping", "Ping a peer through the tunnel",
                "`node` is a hostname, a mesh address, a node ID or a unique prefix of one. "
                    + "`timeoutMs` is 1 to 60000 (default: 1000). `rttMs` is absent on timeout."),
            Self(
                RevokeMembership.self, "revoke", "Publish a revocation",
                "`entryBase64` is a ledger entry signed with the admin key."),
            Self(
                ShowTrust.self, "getTrust",
                "Get the members, pending nodes, invitations and admin keys"),
            Self(ShowAdminLog.self, "getAdminLog", "List and export the admin log"),
            Self(
                SubmitAdminEntries.self, "submitAdminEntries", "Apply a signed admin command",
                "`revoke`, `token close`, `invite`, `admit`, `rotate`, `forget` and `admin` sign "
                    + "entries and send them here. The node applies all entries or none."),
            Self(
                ImportAdminLog.self, "importAdminLog", "Import another node's admin log",
                "The node keeps the valid entries and reports the others."),
            Self(
                RestoreMesh.self, "restoreMesh",
                "Add a backup's members, revocations and admin log",
                "`cluster restore` sends them in parts. The node removes nothing that it knows."),
            Self(
                PresentAdmissions.self, "presentAdmissions",
                "Present this node's admission to the members that reject it"),
            Self(
                ShowAccess.self, "getAccess",
                "Get the access policy, each machine's groups and recent denials"),
            Self(
                ExplainAccess.self, "explainAccess", "Find the rule that allows a request",
                "FROM and TO are machines, guests, groups, networks, IP addresses or `internet`. "
                    + "SERVICE and PORT are as in a policy file, such as `tcp/443` or `ping`."),
            Self(ShowConfig.self, "getConfig", "Get each option's value and source"),
            Self(
                ChangeConfig.self, "changeConfig", "Save or remove option values",
                "`set` maps option names to lists of values. `add` and `remove` do too, and edit the lists "
                    + "in effect. `unset` lists option names. Live "
                    + "options apply before the response. An error leaves the node unchanged.",
                request: OptionChange.self),
            Self(
                PlanConfig.self, "planConfig", "Show what a change of options would do",
                "Takes the body of `changeConfig`, or none for a reload.",
                request: OptionChange.self),
            Self(ReloadConfig.self, "reloadConfig", "Reread the configuration files"),
            Self(
                CreateLogin.self, "createLogin", "Create a one-time login for the web page",
                "`listen` is `ADDRESS:PORT` (default: a free port on 127.0.0.1). The node listens "
                    + "there until the last login and session have expired."),
            Self(
                CreateReadOnlyLogin.self, "createReadOnlyLogin",
                "Create a read-only login for the web page on loopback",
                "Read-only access to the API is enough."),
            Self(CloseWebPage.self, "closeWebPage", "End all logins and sessions of the web page"),
            Self(CheckConfig.self, "checkConfig", "Validate the node's configuration files"),
            Self(route: "GET /metrics", id: "scrapeMetrics", summary: "Get Prometheus metrics"),
            Self(route: "GET /v1/metrics", id: "getMetrics", summary: "Get Prometheus metrics"),
        ]
    }

    /// Only other nodes, the web page and `ui --admin` call these routes.
    static let internalRoutes: [String] = [
        "POST /v1/cluster/certificates", "POST /v1/ui/actions", "POST /v1/ui/action-status",
        "POST /v1/ui/terminal",
    ]

    private static var fleet: [DocumentedRoute] {
        [
            Self(
                SelectMachines.self, "selectMachines", "List the machines of a target",
                "TARGET is a list of machines and groups, separated by commas, or `all`."),
            Self(
                ListScrapeTargets.self, "listScrapeTargets",
                "List all machines for Prometheus' HTTP service discovery"),
            Self(
                GetKubectlCredential.self, "getKubectlCredential",
                "Get this machine's Kubernetes client certificate and key",
                "Requires full access to the node, and a `kubectl` grant for the machine."),
        ]
    }

    private static var cluster: [DocumentedRoute] {
        [
            Self(ShowCluster.self, "getCluster", "Get the cluster's status and bootstrap policy"),
            Self(
                CommandFounding.self, "controlBootstrap", "Bootstrap, take over or reset a cluster",
                "`reset` requires `resetBase64`: a reset, or a choice between two clusters, "
                    + "signed with the admin key."),
            Self(
                ShowMaintenance.self, "getUpkeep",
                "Get snapshot ages, certificate expiry and versions"),
            Self(ShowEtcdClient.self, "getEtcdClient", "Get etcd client settings"),
            Self(SaveSnapshot.self, "saveSnapshot", "Take a snapshot of this server's etcd"),
            Self(ListSnapshots.self, "listSnapshots", "List the snapshots on this machine"),
            Self(
                RestoreCluster.self, "startRestore", "Start restoring the datastore",
                "`snapshot` is an absolute path on the node's machine; omit it to use the local "
                    + "data. `without` lists servers that are stopped or lost. `allowForeign` "
                    + "accepts a snapshot of another etcd cluster. `dryRun` only runs the checks."),
            Self(ShowRestore.self, "getRestore", "Get the progress of a restore"),
            Self(
                SaveBackup.self, "saveBackup", "Write an encrypted backup",
                "A server returns an existing backup if it is at most `maxAgeSeconds` old. Any "
                    + "other machine returns its newest intact copy. `id` selects a stored backup."),
            Self(
                ProveOwnerKey.self, "proveOwnerKey", "Record a copy of the owner key",
                "`proofBase64` is the statement that `admin prove` signs. Without it, or with "
                    + "`dryRun`, the node only reports whether a copy is known apart from the servers."
            ),
            Self(ListBackups.self, "listBackups", "List the backups on this machine"),
            Self(
                ReadBackup.self, "readBackup", "Read a part of an encrypted backup",
                "Returns up to 128 KiB from `offset`, and the size of the whole file."),
            Self(
                PrepareRebuild.self, "prepareRebuild", "Verify and unpack the data for a rebuild",
                "Stops nothing. `file` is an absolute path on the node's machine. A backup needs "
                    + "`fileKeyBase64`, and a Kubernetes snapshot needs `secrets`."),
            Self(PlanAdoption.self, "planAdoption", "Examine a K3s that no node manages"),
            Self(ShowDuties.self, "getDuties", "Get the cluster's duties that depend on machines"),
            Self(
                UpgradeCluster.self, "startUpgrade", "Start upgrading K3s on all machines",
                "`file` is the absolute path of the new binary on every machine. `anyVersion` "
                    + "allows a version change that Kubernetes does not support."),
            Self(
                PauseDatastore.self, "pauseDatastore",
                "Stop this machine's datastore, and keep it stopped",
                "Returns once the datastore has exited, or 409 if this machine has not joined."),
            Self(ResumeDatastore.self, "resumeDatastore", "End the pause of the datastore"),
            Self(ShowUpgrade.self, "getUpgrade", "Get the progress of a K3s upgrade"),
            Self(
                PlanDeparture.self, "planDeparture",
                "Show what removing a machine from the cluster would change",
                "Changes nothing. Omit `machine` for the plan of a leave."),
            Self(
                ReviewChange.self, "reviewChange",
                "Show whether an admin command may change the cluster now",
                "Pings the servers first, and changes nothing."),
            Self(
                RebootMachine.self, "rebootMachine", "Queue or cancel a reboot of this machine",
                "The machine waits for its turn, and drains its pods first."),
            Self(LeaveCluster.self, "leaveCluster", "Start removing this machine from the cluster"),
            Self(
                RejoinCluster.self, "rejoinCluster",
                "Start replacing this machine's data with a copy from the other servers",
                "Returns 409 if the other servers have no quorum."),
            Self(
                RemoveMachine.self, "removeMachine", "Remove a dead machine from the cluster",
                "Returns the machine's name in the datastore, or 404 once it has been removed."),
            Self(
                MoveServers.self, "moveServers", "Move the server role to other machines",
                "Starts to replace the servers in `from` with the agents in `to`. Call it on a server.",
                request: MoveServers.self),
            Self(
                ShowServerMove.self, "showServerMove", "Show the progress of a server move",
                "Reports the last move that started on this node."),
            Self(
                PlanScaling.self, "planScaling", "Plan or follow a change of the number of servers",
                "Changes nothing. `cluster scale` submits the number as an entry of the admin log.",
                query: ["servers": "Plan for 1, 3 or 5 servers. (default: the number in force)"]),
            Self(
                RequestLease.self, "requestLease", "Acquire, renew or release a lease",
                "`session` is a random ID of 16 hexadecimal digits. Repeat the request within "
                    + "seconds to keep the lease. Set `isOver` to release it. With `timeoutMs` (at "
                    + "most 1000), the node responds as soon as the lease is granted, or after that time.",
                request: RequestLease.Work.self),
        ]
    }

    private static var network: [DocumentedRoute] {
        [
            Self(
                BypassExit.self, "bypassExitNode",
                "Lift the kill switch while the exit node is unreachable",
                "`seconds` is 1 to \(BypassExit.durations.upperBound)."),
            Self(ListGuests.self, "listGuests", "List guests"),
            Self(
                AddGuest.self, "addGuest", "Add a guest",
                "`publicKey` is a WireGuard key in base64. `allowExit` requires that this node "
                    + "is an exit node. Returns the settings for the guest's configuration."),
            Self(
                ShowGuest.self, "getGuest", "Get the settings for a guest's configuration",
                "The guest connects through this node, unless the path specifies another member."),
            Self(RemoveGuest.self, "removeGuest", "Remove a guest, whichever node added it"),
            Self(ListNames.self, "listHostnames", "List the DNS names of the nodes"),
            Self(ListRecords.self, "listRecords", "List the DNS records that members publish"),
            Self(
                PublishRecord.self, "publishRecord", "Publish a DNS record",
                "`ttl` is 0 to 86400 seconds (default: 20). Returns all of this node's records "
                    + "for the name."),
            Self(
                DeleteRecords.self, "deleteRecords", "Delete this node's matching DNS records",
                "Returns the deleted records."),
            Self(
                ShowDNSCounters.self, "getDNSCounters", "Get DNS counters since the node started"),
            Self(ListExposedPorts.self, "listPorts", "List exposed ports"),
            Self(
                ExposePort.self, "exposePort", "Expose a loopback port to the mesh",
                "`transport` is tcp or udp. `target` is the loopback port (default: `port`). "
                    + "`proxyProtocol` requires tcp."),
            Self(RemoveExposedPort.self, "removePort", "Stop exposing a port"),
        ]
    }

    private static var edgevpn: [DocumentedRoute] {
        typealias API = EdgevpnAPI
        return [
            Self(API.ShowSummary.self, "edgevpnSummary", "edgevpn: count machines and entries"),
            Self(API.ListMachines.self, "edgevpnMachines", "edgevpn: list machines"),
            Self(API.ListNodes.self, "edgevpnNodes", "edgevpn: list online nodes"),
            Self(API.ListPeerstore.self, "edgevpnPeerstore", "edgevpn: list known nodes"),
            Self(API.ListUsers.self, "edgevpnUsers", "edgevpn: list the bucket users"),
            Self(API.ListServices.self, "edgevpnServices", "edgevpn: list services"),
            Self(API.ListFiles.self, "edgevpnFiles", "edgevpn: list the bucket files"),
            Self(API.ListDNS.self, "edgevpnDNS", "edgevpn: list DNS records"),
            Self(
                API.AnnounceDNS.self, "edgevpnAnnounceDNS", "edgevpn: set a pattern's DNS records",
                request: API.DNSEntry.self),
            Self(API.ShowLedger.self, "edgevpnLedger", "edgevpn: get all buckets"),
            Self(
                route: API.ShowBucket.route.description, id: "edgevpnBucket",
                summary: "edgevpn: get a bucket", details: "An empty bucket is `null`.",
                response: [String: String].self),
            Self(API.ShowValue.self, "edgevpnValue", "edgevpn: get a value"),
            Self(API.PutValue.self, "edgevpnPut", "edgevpn: write a value"),
            Self(API.DeleteValues.self, "edgevpnDelete", "edgevpn: delete a bucket or a key"),
        ]
    }

    private static var ledger: [DocumentedRoute] {
        [
            Self(ListEntries.self, "listEntries", "List ledger entries"),
            Self(
                PutEntry.self, "putEntry", "Write this node's ledger entry",
                "Send exactly one of `value` (text) and `valueBase64`.",
                request: PutEntry.Body.self),
            Self(DeleteEntry.self, "deleteEntry", "Delete this node's ledger entry"),
            Self(
                WatchEntries.self, "watchEntries", "Wait for a ledger change and list entries",
                query: [
                    "after": "Wait until the revision differs from this one. "
                        + "Omit it for an immediate response.",
                    "timeoutMs": "Wait at most this long, 0 to 60000. (default: 30000)",
                ]),
        ]
    }
}
