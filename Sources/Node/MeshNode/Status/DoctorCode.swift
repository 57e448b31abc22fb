import MeshBase

/// The stable identifier of a finding. Scripts depend on the raw values, so they never change.
///
/// The cluster's own findings keep the codes of ``ClusterFinding``.
package enum DoctorCode: String, Hashable, FindingCode {
    case nodeUnreachable = "node-unreachable"
    case nodeForbidden = "node-forbidden"
    case nodeUnresponsive = "node-unresponsive"
    case nodeRequestFailed = "node-request-failed"
    case nodeOutdated = "node-outdated"
    case configInvalid = "config-invalid"
    case tokenMissing = "token-missing"
    case tokenInvalid = "token-invalid"
    case serviceFailed = "service-failed"
    case nodeRevoked = "node-revoked"
    case duplicateIdentity = "duplicate-identity"
    case addressRange = "address-range"
    case addressIgnored = "address-ignored"
    case duplicateAddress = "duplicate-address"
    case duplicateHostname = "duplicate-hostname"
    case dnsZoneFull = "dns-zone-full"
    case notJoined = "not-joined"
    case differentMesh = "different-mesh"
    case peerUnresolved = "peer-unresolved"
    case endpointUnresolved = "endpoint-unresolved"
    case stateNotSaved = "state-not-saved"
    case ledgerQuarantine = "ledger-quarantine"
    case reloadFailed = "reload-failed"
    case configIgnored = "config-ignored"
    case optionFallback = "option-fallback"
    case optionAuthorRevoked = "option-author-revoked"
    case policySettingIgnored = "policy-setting-ignored"
    case nodeWarning = "node-warning"
    case capacityLow = "capacity-low"

    case nodePending = "node-pending"
    case peersPending = "peers-pending"
    case membersOutdated = "members-outdated"
    case tokenOpen = "token-open"
    case secretNotRotated = "secret-not-rotated"
    case ownerKeyOnMember = "owner-key-on-member"
    case rivalTransfer = "rival-transfer"
    case revocationVoided = "revocation-voided"
    case closingVoided = "closing-voided"
    case adminQuotaExceeded = "admin-quota-exceeded"
    case adminLogFull = "admin-log-full"
    case awaitingOwner = "awaiting-owner"
    case adminQuotaLow = "admin-quota-low"
    case adminLogHistory = "admin-log-history"
    case secretsNotReplaced = "secrets-not-replaced"
    case invitationUnused = "invitation-unused"
    case sponsorsOffline = "sponsors-offline"

    case policyActive = "policy-active"
    case policyUnreadable = "policy-unreadable"
    case policyIsolates = "policy-isolates"
    case policyOutdated = "policy-outdated"
    case policyDeniesExit = "policy-denies-exit"
    case policyNotEnforced = "policy-not-enforced"
    case trafficDenied = "traffic-denied"

    case hostChangeFailed = "host-change-failed"
    case hostUnreadable = "host-unreadable"
    case ipv6Disabled = "ipv6-disabled"
    case forwardingBlocked = "forwarding-blocked"
    case multicastBlocked = "mdns-blocked"
    case hostFinding = "host-finding"

    case natUnknown = "nat-unknown"
    case natNone = "nat-none"
    case natSymmetric = "nat-symmetric"
    case natTraversable = "nat-traversable"
    case portMapped = "port-mapped"
    case portNotMapped = "port-not-mapped"
    case noPeers = "no-peers"
    case peersUnreachable = "peers-unreachable"
    case staticPeersUnreachable = "static-peers-unreachable"
    case peersLocal = "peers-local"
    case relayDisabled = "relay-disabled"
    case relayLimitReached = "relay-limit-reached"
    case udpBlocked = "udp-blocked"
    case udpDisabled = "udp-disabled"
    case peersOnline = "peers-online"
    case peerOffline = "peer-offline"
    case tunnelWorks = "tunnel-works"
    case tunnelUnproven = "tunnel-unproven"
    case tunnelFailed = "tunnel-failed"
    case tunnelFiltered = "tunnel-filtered"
    case peerDetour = "peer-detour"
    case httpProxyFailed = "http-proxy-failed"
    case relayTLSFailed = "relay-tls-failed"
    case peerDirect = "peer-direct"
    case peerOverTCP = "peer-over-tcp"
    case peerRelayed = "peer-relayed"
    case peerUnresponsive = "peer-unresponsive"
    case segmentationOff = "segmentation-off"

    case routeActive = "route-active"
    case routeNotAccepted = "route-not-accepted"
    case routeUnused = "route-unused"
    case routeRejected = "route-rejected"
    case routeUnreachable = "route-unreachable"
    case routeDetached = "route-detached"
    case subnetRouteMissing = "subnet-route-missing"

    case exitAdvertised = "exit-advertised"
    case exitActive = "exit-active"
    case exitUnavailable = "exit-unavailable"
    case captivePortal = "captive-portal"
    case exitNoDefaultRoute = "exit-no-default-route"
    case exitNoDNS = "exit-no-dns"
    case exitUplinkHosts = "exit-uplink-hosts"
    case exitPolicyRule = "exit-policy-rule"
    case exitStaticRoute = "exit-static-route"

    case podsReachable = "pods-reachable"
    case podsUnreachable = "pods-unreachable"

    case guestReady = "guest-ready"
    case guestMemberOffline = "guest-member-offline"
    case guestNoIPv4 = "guest-no-ipv4"

    case proxyActive = "proxy-active"
    case forwardUnknownHost = "forward-unknown-host"

    case portOpen = "port-open"
    case portIdle = "port-idle"
    case portInUse = "port-in-use"
    case portFailed = "port-failed"

    case packetCipher = "packet-cipher"

    case sandboxActive = "sandbox-active"
    case sandboxOff = "sandbox-off"

    case resolvConf = "resolv-conf"
    case resolvConfMissing = "resolv-conf-missing"
    case resolvedWithoutDBus = "resolved-without-dbus"
    case resolvConfNetworkManager = "resolv-conf-network-manager"
    case dnsThroughProxy = "dns-through-proxy"
    case dnsOff = "dns-off"
    case upstreamsRespond = "upstreams-respond"
    case upstreamsMissing = "upstreams-missing"
    case upstreamsDegraded = "upstreams-degraded"
    case upstreamsDown = "upstreams-down"
    case hostnameResolves = "hostname-resolves"
    case hostnameUnresolved = "hostname-unresolved"

    case dhtOff = "dht-off"
    case dhtConnected = "dht-connected"
    case dhtNoBootstrap = "dht-no-bootstrap"
    case dhtUnreachable = "dht-unreachable"
    case dhtServing = "dht-serving"
    case dhtClientOnly = "dht-client-only"
    case externalAddress = "external-address"

    case clusterHealthy = "cluster-healthy"
    case clusterRefused = "cluster-refused"
    case clusterPending = "cluster-pending"
    case clusterLeft = "cluster-left"
    case datastoreUnmanaged = "datastore-unmanaged"
    case datastorePortInUse = "datastore-port-in-use"
    case backupPending = "backup-pending"
    case backupMissing = "backup-missing"
    case backupOld = "backup-old"
    case backupOffSite = "backup-off-site"
    case backupOnSite = "backup-on-site"
    case backupDenied = "backup-denied"
    case backupFailing = "backup-failing"
    case backupDiskFull = "backup-disk-full"
    case backupDamaged = "backup-damaged"
    case dataNewerThanBackup = "data-newer-than-backup"
    case clusterPortsOpen = "cluster-ports-open"
    case clusterPortsClosed = "cluster-ports-closed"

    case serviceExposed = "service-exposed"
    case nameConflict = "name-conflict"
    case searchDomainsHidden = "search-domains-hidden"
    case servicePublished = "service-published"
    case serviceUnready = "service-unready"
    case servicesUnwatched = "services-unwatched"
    case serviceLimit = "service-limit"
    case serviceRefused = "service-refused"

    case previousData = "previous-data"
    case otherEtcd = "other-etcd"

    /// The section that reports the code. A finding about the host specifies its own.
    package var section: String {
        switch self {
        case .nodeUnreachable, .nodeForbidden, .nodeUnresponsive, .nodeRequestFailed, .nodeOutdated,
            .configInvalid, .tokenMissing, .tokenInvalid, .serviceFailed, .nodeRevoked,
            .duplicateIdentity, .addressRange, .duplicateAddress, .duplicateHostname, .dnsZoneFull,
            .differentMesh, .peerUnresolved, .stateNotSaved, .ledgerQuarantine, .reloadFailed,
            .configIgnored, .addressIgnored, .nodeWarning, .notJoined, .optionFallback,
            .optionAuthorRevoked, .policySettingIgnored, .capacityLow, .endpointUnresolved:
            "node"
        case .nodePending, .peersPending, .membersOutdated, .tokenOpen, .secretNotRotated,
            .ownerKeyOnMember, .rivalTransfer, .revocationVoided, .closingVoided,
            .adminQuotaExceeded, .adminLogFull, .awaitingOwner, .adminQuotaLow, .secretsNotReplaced,
            .invitationUnused, .sponsorsOffline, .adminLogHistory:
            "membership"
        case .serviceExposed, .nameConflict, .searchDomainsHidden: "services"
        case .policyActive, .policyUnreadable, .policyIsolates, .policyOutdated, .policyDeniesExit,
            .policyNotEnforced, .trafficDenied:
            "access"
        case .hostChangeFailed, .hostUnreadable, .ipv6Disabled, .forwardingBlocked, .hostFinding:
            "interface"
        case .multicastBlocked: "firewall"
        case .natUnknown, .natNone, .natSymmetric, .natTraversable, .portMapped, .portNotMapped,
            .noPeers, .peersUnreachable, .udpBlocked, .peerDirect, .peerOverTCP, .peerRelayed,
            .peerUnresponsive, .segmentationOff, .httpProxyFailed, .relayTLSFailed,
            .staticPeersUnreachable,
            .peersLocal, .relayDisabled, .relayLimitReached, .udpDisabled, .tunnelFailed,
            .tunnelFiltered, .peerDetour, .peersOnline, .peerOffline, .tunnelWorks, .tunnelUnproven:
            "paths"
        case .routeActive, .routeNotAccepted, .routeUnused, .routeRejected, .routeUnreachable,
            .routeDetached, .subnetRouteMissing:
            "routes"
        case .exitAdvertised, .exitActive, .exitUnavailable, .captivePortal, .exitNoDefaultRoute,
            .exitNoDNS, .exitUplinkHosts, .exitPolicyRule, .exitStaticRoute:
            "exit"
        case .podsReachable, .podsUnreachable: "pods"
        case .guestReady, .guestMemberOffline, .guestNoIPv4: "guests"
        case .proxyActive, .forwardUnknownHost: "proxy"
        case .portOpen, .portIdle, .portInUse, .portFailed: "ports"
        case .packetCipher: "packets"
        case .sandboxActive, .sandboxOff: "sandbox"
        case .resolvConf, .resolvConfMissing, .resolvedWithoutDBus, .resolvConfNetworkManager,
            .dnsThroughProxy, .dnsOff, .upstreamsRespond, .upstreamsMissing, .upstreamsDegraded,
            .upstreamsDown, .hostnameResolves, .hostnameUnresolved:
            "names"
        case .dhtOff, .dhtConnected, .dhtNoBootstrap, .dhtUnreachable, .dhtServing, .dhtClientOnly,
            .externalAddress:
            "dht"
        case .servicePublished, .serviceUnready, .servicesUnwatched, .serviceLimit,
            .serviceRefused:
            "services"
        case .clusterHealthy, .clusterRefused, .clusterPending, .clusterLeft, .datastoreUnmanaged,
            .clusterPortsOpen, .clusterPortsClosed, .previousData, .datastorePortInUse:
            "cluster"
        case .backupMissing, .backupOld, .backupOffSite, .backupOnSite, .backupDenied,
            .backupFailing, .backupDiskFull, .backupDamaged, .dataNewerThanBackup, .backupPending:
            "backups"
        case .otherEtcd: "etcd"
        }
    }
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
