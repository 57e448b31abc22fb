import MeshBase

/// The stable identifier of a finding. Scripts depend on the raw values, so they never change.
///
/// The cluster's own findings keep the codes of ``ClusterFinding``.
package enum DoctorCode: String, Hashable, FindingCode {
    /// No node listens at the API address. (problem)
    case nodeUnreachable = "node-unreachable"
    /// Your user may not open the node's API socket. (problem)
    case nodeForbidden = "node-forbidden"
    /// The node did not respond in time. (problem)
    case nodeUnresponsive = "node-unresponsive"
    /// The node rejected the request, or its response is invalid. (problem)
    case nodeRequestFailed = "node-request-failed"
    /// The running node is an earlier release than the command. Restart it. (note)
    case nodeOutdated = "node-outdated"
    /// The installed service's configuration has an error. (problem)
    case configInvalid = "config-invalid"
    /// The installed service has no token. (problem)
    case tokenMissing = "token-missing"
    /// The installed service's token is unreadable or damaged. (problem)
    case tokenInvalid = "token-invalid"
    /// The installed service exited with an error. The message has the cause. (problem)
    case serviceFailed = "service-failed"
    /// This machine was revoked. (problem)
    case nodeRevoked = "node-revoked"
    /// A machine with an earlier release uses a copy of this identity. (problem)
    case duplicateIdentity = "duplicate-identity"
    /// This machine has no IPv4 address, or a local route overlaps the mesh's range.
    /// (problem, note)
    case addressRange = "address-range"
    /// `address` has changed, but a machine in the cluster keeps its address until
    /// `cluster rejoin`. (problem)
    case addressIgnored = "address-ignored"
    /// Another member claims this machine's address. (problem)
    case duplicateAddress = "duplicate-address"
    /// Several nodes use one hostname. The first holder keeps it; rename the others.
    /// (problem, starting, note)
    case duplicateHostname = "duplicate-hostname"
    /// Some DNS records are not served, because the zone is full. (problem)
    case dnsZoneFull = "dns-zone-full"
    /// This node has an invitation, and has not joined yet. The message has the reason that members
    /// reported. (problem)
    case notJoined = "not-joined"
    /// This node has no peers, and a neighbor is in a different mesh. (problem)
    case differentMesh = "different-mesh"
    /// A hostname in `peer` does not resolve. (problem)
    case peerUnresolved = "peer-unresolved"
    /// A hostname in `advertise-endpoint` does not resolve. (problem)
    case endpointUnresolved = "endpoint-unresolved"
    /// The node [cannot write](docs/reference/failures.md#failing-disks) to its state directory.
    /// (problem)
    case stateNotSaved = "state-not-saved"
    /// The state directory may not survive a reboot, and the node is not ephemeral. (note)
    case stateVolatile = "state-volatile"
    /// Ledger entries are quarantined after a crash. (problem)
    case ledgerQuarantine = "ledger-quarantine"
    /// This machine's ledger quota has no room for the node's own entries. (problem)
    case ledgerQuota = "ledger-quota"
    /// The node could not reload its configuration, and keeps the previous options. (problem)
    case reloadFailed = "reload-failed"
    /// A file in `config.d` is not read, because its name does not end in `.yaml`. (problem)
    case configIgnored = "config-ignored"
    /// A remote change cut this node off, so it uses
    /// [earlier values](docs/reference/remote-changes.md#fallback). (problem)
    case optionFallback = "option-fallback"
    /// A machine that is now revoked set this option. Unset it, or set it again. (problem)
    case optionAuthorRevoked = "option-author-revoked"
    /// A setting of the access policy is invalid on this machine, or the machine's own value
    /// overrides it. (problem, note)
    case policySettingIgnored = "policy-setting-ignored"
    /// A warning from a node of an earlier release, which has no codes. (problem)
    case nodeWarning = "node-warning"
    /// The lease names, the changes of lease voters or the member table are 75% used. It is a
    /// problem from 95%. (note, problem)
    case capacityLow = "capacity-low"

    /// This node is not a member. Run `admit` on a member, or use a new invitation. (problem)
    case nodePending = "node-pending"
    /// Nodes tried to join with a token or invitation that admits no more machines. See
    /// `peers --pending`. (note)
    case peersPending = "peers-pending"
    /// Members run a release that ignores the admin log or its checkpoints. Upgrade them. Ignoring
    /// the log is a problem once the token is closed. (note, problem)
    case membersOutdated = "members-outdated"
    /// The cluster is ready, and the token still admits machines. Run `token close`. (note)
    case tokenOpen = "token-open"
    /// Members use the token's discovery secret, for example after two concurrent revocations. Run
    /// `rotate`. (note)
    case secretNotRotated = "secret-not-rotated"
    /// The owner key is on this machine. Run `admin move FILE`. Only the command reports this, not
    /// the API. (note)
    case ownerKeyOnMember = "owner-key-on-member"
    /// A previous owner key signed a second transfer. Set `owner` on every node that follows the
    /// wrong one. (problem)
    case rivalTransfer = "rival-transfer"
    /// A dismissal or transfer made a revoked node a member again. Repeat the revocation, or run
    /// `admit`. (problem)
    case revocationVoided = "revocation-voided"
    /// A dismissal or transfer reopened the token or an invitation. Close it again. (problem)
    case closingVoided = "closing-voided"
    /// An admin key has signed more than 1 MiB of entries. Dismiss it. (problem)
    case adminQuotaExceeded = "admin-quota-exceeded"
    /// The admin log has reached 32 MiB. Run `admin move` with `--keep`. (problem)
    case adminLogFull = "admin-log-full"
    /// The transfer to the key in `owner` has not arrived. Finish `admin new`, or correct the
    /// option. (problem)
    case awaitingOwner = "awaiting-owner"
    /// A key's quota or the admin log is 75% used. (note)
    case adminQuotaLow = "admin-quota-low"
    /// The admin log has a long [history](docs/reference/admin-plans.md#history). Run
    /// `admin checkpoint`. (note)
    case adminLogHistory = "admin-log-history"
    /// A revoked machine knows datastore secrets. Replace them, then run `admin acknowledge`.
    /// (note)
    case secretsNotReplaced = "secrets-not-replaced"
    /// This machine has joined before, so its new invitation has no effect. To change its groups,
    /// run `admit --group`. (note)
    case invitationUnused = "invitation-unused"
    /// An open invitation has no online sponsor. Start one, or `forget` it to hand the invitation
    /// over. (note)
    case sponsorsOffline = "sponsors-offline"

    /// An access policy is in force. The message lists this machine's groups. (ok)
    case policyActive = "policy-active"
    /// This release cannot decode the access policy, and denies all traffic. (problem)
    case policyUnreadable = "policy-unreadable"
    /// No rule or role of the access policy applies to this machine. (problem)
    case policyIsolates = "policy-isolates"
    /// The access policy lists this machine only by the keys that it had before a reinstallation.
    /// (problem)
    case policyOutdated = "policy-outdated"
    /// This machine is configured as an exit node, but the access policy does not allow that.
    /// (problem)
    case policyDeniesExit = "policy-denies-exit"
    /// Some members run a release that does not enforce the access policy. (problem)
    case policyNotEnforced = "policy-not-enforced"
    /// This node denied a flow in the last 10 minutes. It is a problem while this machine keeps
    /// sending it. The fix has the missing rule. (note, problem)
    case trafficDenied = "traffic-denied"

    /// The node could not change an address, route, sysctl or firewall rule. (problem)
    case hostChangeFailed = "host-change-failed"
    /// The node could not read the host's network configuration. (problem)
    case hostUnreadable = "host-unreadable"
    /// IPv6 is disabled on this machine. (problem, note)
    case ipv6Disabled = "ipv6-disabled"
    /// The firewall drops traffic that this machine forwards. (problem, note)
    case forwardingBlocked = "forwarding-blocked"
    /// No peer is online, and the firewall drops inbound multicast DNS. It is a problem if the node
    /// is on a private network, and has neither a configured peer nor a working DHT.
    /// (problem, note)
    case multicastBlocked = "mdns-blocked"
    /// A finding about the host from a node of an earlier release, which has no codes.
    /// (problem, note)
    case hostFinding = "host-finding"

    /// Too few peers have responded to determine the NAT type. (detail)
    case natUnknown = "nat-unknown"
    /// This machine is not behind a NAT. (ok)
    case natNone = "nat-none"
    /// The NAT maps each connection to a different port. (detail, note)
    case natSymmetric = "nat-symmetric"
    /// The NAT allows hole punching. (ok)
    case natTraversable = "nat-traversable"
    /// The gateway forwards a port to this node. (ok)
    case portMapped = "port-mapped"
    /// The gateway forwards no port to this node. (detail)
    case portNotMapped = "port-not-mapped"
    /// No peer has been discovered. It is a problem if a configured peer has not responded for a
    /// minute, and a detail on a working cluster of one machine. (waiting, problem, detail)
    case noPeers = "no-peers"
    /// A machine replies through the DHT, but hole punching to it fails. (problem)
    case peerNotReached = "peer-not-reached"
    /// Peers are known, but none responds. (starting, problem)
    case peersUnreachable = "peers-unreachable"
    /// Most members are offline, but one announces itself on the LAN with an unknown secret. This
    /// machine is probably revoked or pending. (problem)
    case lockedOut = "locked-out"
    /// Other peers are online, but no address in `peer` or in the token has responded for 90 s.
    /// (note)
    case staticPeersUnreachable = "static-peers-unreachable"
    /// All peers are on the LAN, and the node has neither a `peer` nor the public DHT to find
    /// others. (ok)
    case peersLocal = "peers-local"
    /// Every configured peer has `relay: off` or is metered. Such a node also accepts no TCP
    /// connections. (note)
    case relayDisabled = "relay-disabled"
    /// This machine, or a relay that it uses, has dropped packets at its
    /// [`relay` limit](docs/reference/networks.md#relays) in the last hour. (note)
    case relayLimitReached = "relay-limit-reached"
    /// All traffic uses TCP. (note)
    case udpBlocked = "udp-blocked"
    /// `transport` is `tcp` or `tls`. (detail, note)
    case udpDisabled = "udp-disabled"
    /// At least one peer responds. (ok)
    case peersOnline = "peers-online"
    /// This machine is sending packets to a member that is offline. (problem)
    case peerOffline = "peer-offline"
    /// A packet has arrived through a tunnel in the last 25 s. (ok)
    case tunnelWorks = "tunnel-works"
    /// No packet has arrived through a tunnel in the last 25 s, although `doctor` pinged up to
    /// three peers. (starting)
    case tunnelUnproven = "tunnel-unproven"
    /// A peer is running, but packets inside its tunnel get no response. (problem)
    case tunnelFailed = "tunnel-failed"
    /// The direct path to a peer drops the tunnel's packets, so traffic takes another path. (note)
    case tunnelFiltered = "tunnel-filtered"
    /// Traffic to a peer has fallen back from UDP five times in five minutes. (note)
    case udpUnstable = "udp-unstable"
    /// A peer is connected through another VPN or a standby uplink. (note)
    case peerDetour = "peer-detour"
    /// The proxy in `HTTPS_PROXY` is invalid or unreachable, or refuses the connection to a peer.
    /// It is a note while another peer responds. (problem, note)
    case httpProxyFailed = "http-proxy-failed"
    /// `relay-tls` is on, and the node cannot listen on port 443. (problem)
    case relayTLSFailed = "relay-tls-failed"
    /// Counts the peers that are connected directly or are idle. (ok)
    case peerDirect = "peer-direct"
    /// A peer is connected over TCP or TLS. (note)
    case peerOverTCP = "peer-over-tcp"
    /// A peer is connected through a relay. (note)
    case peerRelayed = "peer-relayed"
    /// A peer has not responded. (note)
    case peerUnresponsive = "peer-unresponsive"
    /// UDP segmentation offload corrupts packets, so it is off. (note)
    case segmentationOff = "segmentation-off"

    /// A subnet route is advertised or accepted, and works. (ok)
    case routeActive = "route-active"
    /// A peer advertises a route that this machine does not accept. (note)
    case routeNotAccepted = "route-not-accepted"
    /// No peer accepts a route that this machine advertises. (note)
    case routeUnused = "route-unused"
    /// An accepted route cannot be used here. (note)
    case routeRejected = "route-rejected"
    /// No router of an accepted route responds. (waiting)
    case routeUnreachable = "route-unreachable"
    /// This machine stopped advertising a subnet that it cannot forward to. (note)
    case routeDetached = "route-detached"
    /// This machine has no route to a subnet that it advertises. (problem, note)
    case subnetRouteMissing = "subnet-route-missing"

    /// This machine is an exit node. (ok)
    case exitAdvertised = "exit-advertised"
    /// Internet traffic uses the exit node. (ok)
    case exitActive = "exit-active"
    /// The selected exit node does not forward traffic. (problem)
    case exitUnavailable = "exit-unavailable"
    /// A captive portal blocks the connection to the exit node. (problem)
    case captivePortal = "captive-portal"
    /// This exit node has no default route. (problem)
    case exitNoDefaultRoute = "exit-no-default-route"
    /// This exit node does not forward to the public subnet of its uplink. (note)
    case exitClosedSubnet = "exit-closed-subnet"
    /// This exit node does not serve DNS. (note)
    case exitNoDNS = "exit-no-dns"
    /// Hosts on the uplink cannot use the exit node through this machine. (note)
    case exitUplinkHosts = "exit-uplink-hosts"
    /// Another program's policy rule conflicts with the exit node. (problem)
    case exitPolicyRule = "exit-policy-rule"
    /// A static route bypasses the exit node. (note)
    case exitStaticRoute = "exit-static-route"

    /// This machine has a route to a pod subnet. (ok)
    case podsReachable = "pods-reachable"
    /// A pod subnet is unreachable. Check that Kubernetes runs on both machines, and that the pod
    /// range does not overlap the mesh. Calico and Cilium need
    /// [these settings](docs/reference/calico-and-cilium.md). (problem)
    case podsUnreachable = "pods-unreachable"

    /// A guest can connect. (ok)
    case guestReady = "guest-ready"
    /// The member that a guest connects through is offline. (note)
    case guestMemberOffline = "guest-member-offline"
    /// A guest's IPv4 address is no longer available. (note)
    case guestNoIPv4 = "guest-no-ipv4"

    /// The proxy or a port forward is listening. (ok)
    case proxyActive = "proxy-active"
    /// No member has the hostname in `forward`. (note)
    case forwardUnknownHost = "forward-unknown-host"

    /// An exposed port works. (ok)
    case portOpen = "port-open"
    /// No application listens behind an exposed port. (note)
    case portIdle = "port-idle"
    /// An application already uses an exposed port on the mesh address. (problem)
    case portInUse = "port-in-use"
    /// An exposed port could not be opened. (problem)
    case portFailed = "port-failed"

    /// The library and the speed of a packet cipher. (ok)
    case packetCipher = "packet-cipher"

    /// The node handles network input as an unprivileged user. (ok)
    case sandboxActive = "sandbox-active"
    /// The node handles network input as root. (detail)
    case sandboxOff = "sandbox-off"

    /// What manages /etc/resolv.conf, and the servers that it lists. (ok)
    case resolvConf = "resolv-conf"
    /// /etc/resolv.conf is missing. (problem)
    case resolvConfMissing = "resolv-conf-missing"
    /// systemd-resolved manages resolv.conf, but D-Bus does not respond. (problem)
    case resolvedWithoutDBus = "resolved-without-dbus"
    /// NetworkManager manages resolv.conf. (detail)
    case resolvConfNetworkManager = "resolv-conf-network-manager"
    /// The node's mount over resolv.conf made the installation of resolvconf fail. (note)
    case resolvconfBlocked = "resolvconf-blocked"
    /// The proxy resolves mesh hostnames. (ok)
    case dnsThroughProxy = "dns-through-proxy"
    /// This node's DNS server is off. (detail)
    case dnsOff = "dns-off"
    /// The upstream DNS servers respond. (ok)
    case upstreamsRespond = "upstreams-respond"
    /// No upstream DNS server is configured. (problem)
    case upstreamsMissing = "upstreams-missing"
    /// Some upstream DNS servers do not respond. (detail)
    case upstreamsDegraded = "upstreams-degraded"
    /// No upstream DNS server responds. (problem)
    case upstreamsDown = "upstreams-down"
    /// The node runs in a container, and does not query Docker's DNS server. (note)
    case containerNamesHidden = "container-names-hidden"
    /// Applications can resolve this node's name. (ok)
    case hostnameResolves = "hostname-resolves"
    /// Applications cannot resolve this node's name, or get a wrong address. It is a problem if the
    /// [DNS integration](docs/guides/dns.md) is on. (problem, note, detail)
    case hostnameUnresolved = "hostname-unresolved"

    /// The DHT is off. (detail)
    case dhtOff = "dht-off"
    /// DHT nodes respond. (ok)
    case dhtConnected = "dht-connected"
    /// A private DHT has no known member. (detail)
    case dhtNoBootstrap = "dht-no-bootstrap"
    /// No DHT node responds. It is a problem after a minute without peers.
    /// (detail, waiting, problem)
    case dhtUnreachable = "dht-unreachable"
    /// This machine's clock is too wrong to find other sites through the DHT. (problem, note)
    case dhtClockWrong = "dht-clock-wrong"
    /// This node serves queries in the public DHT. (ok)
    case dhtServing = "dht-serving"
    /// No query from the public DHT has arrived yet. (ok)
    case dhtClientOnly = "dht-client-only"
    /// This node's address as the DHT observes it. (ok)
    case externalAddress = "external-address"

    /// This machine has joined a working cluster. (ok)
    case clusterHealthy = "cluster-healthy"
    /// This node will not bootstrap or join a cluster. (problem)
    case clusterRefused = "cluster-refused"
    /// This node has not joined a cluster yet. A bootstrap that needs an operator is a problem, as
    /// is one that has lacked machines for three minutes. (starting, waiting, problem)
    case clusterPending = "cluster-pending"
    /// This machine has left the cluster. `cluster rejoin` adds it again. (note)
    case clusterLeft = "cluster-left"
    /// This machine has the data of an earlier cluster, and its node runs without the `cluster`
    /// option. (problem)
    case datastoreUnmanaged = "datastore-unmanaged"
    /// Another process listens on port 2379 or 2380 at all addresses, so etcd cannot start.
    /// (problem)
    case datastorePortInUse = "datastore-port-in-use"
    /// This machine keeps backups, and has none yet. (starting, waiting)
    case backupPending = "backup-pending"
    /// No machine [keeps backups](docs/guides/back-up-a-cluster.md), or none has fetched one yet.
    /// (note, problem)
    case backupMissing = "backup-missing"
    /// The newest backup is more than three days old. (problem, note)
    case backupOld = "backup-old"
    /// A machine at a site without servers has a recent backup. (ok)
    case backupOffSite = "backup-off-site"
    /// Only machines at the servers' sites have a backup. (note)
    case backupOnSite = "backup-on-site"
    /// A machine with `keep-backups` lacks the grant `backup`. (note, problem)
    case backupDenied = "backup-denied"
    /// A machine with `keep-backups` cannot fetch a backup. Its log has the reason. (note, problem)
    case backupFailing = "backup-failing"
    /// A machine with `keep-backups` has no space for another backup. (problem)
    case backupDiskFull = "backup-disk-full"
    /// A kept copy [no longer matches its checksum](docs/reference/backups.md#damaged-copies).
    /// Check the disk, then delete the file. (problem)
    case backupDamaged = "backup-damaged"
    /// This machine has renamed data that is newer than the backup from which the cluster was
    /// rebuilt. [Load it](docs/guides/back-up-a-cluster.md#load-renamed-data) or delete it. (note)
    case dataNewerThanBackup = "data-newer-than-backup"
    /// The LAN reaches the cluster's ports. Set `cluster-ports: closed`. (note)
    case clusterPortsOpen = "cluster-ports-open"
    /// The cluster's ports are closed to the LAN. It is a note if a revocation overrides
    /// `cluster-ports: open`. (ok, note)
    case clusterPortsClosed = "cluster-ports-closed"

    /// Another load balancer keeps a restricted Service
    /// [open to the LAN](docs/reference/reachability.md#nodeports). (note)
    case serviceExposed = "service-exposed"
    /// A machine or guest has the name of a Service or an Ingress. Rename one of them.
    /// (problem, note)
    case nameConflict = "name-conflict"
    /// The cluster's host `*.ZONE` resolves the LAN's short names. Use full names. (note)
    case searchDomainsHidden = "search-domains-hidden"
    /// A Kubernetes Service or Ingress has a name in the mesh. (ok)
    case servicePublished = "service-published"
    /// No machine has a ready pod of a Service. (note)
    case serviceUnready = "service-unready"
    /// This server cannot watch Services. Published names keep resolving. (note)
    case servicesUnwatched = "services-unwatched"
    /// A Service, an Ingress or an HTTPRoute exceeds a limit, and is not published. (problem)
    case serviceLimit = "service-limit"
    /// An object does not get its
    /// [address or a name](docs/reference/kubernetes-services.md#events). A note means that it
    /// waits for its controller. (problem, note)
    case serviceRefused = "service-refused"

    /// A disk has less than 15% free, and holds data that a rejoin, a restore or an adoption
    /// renamed. (note)
    case previousData = "previous-data"
    /// Another etcd listens on 127.0.0.1:2379. (note)
    case otherEtcd = "other-etcd"
}

extension Diagnostic {
    package init(_ code: DoctorCode, _ level: Level, _ text: String, remedy: Remedy = Remedy()) {
        self.init(code: code, level, text, remedy: remedy)
    }

    /// Creates a finding whose remedy has one step.
    package init(_ code: DoctorCode, _ level: Level, _ text: String, action: Remedy.Action) {
        self.init(code, level, text, remedy: Remedy(action))
    }

    package func has(_ code: DoctorCode) -> Bool { self.code == code.rawValue }
}
