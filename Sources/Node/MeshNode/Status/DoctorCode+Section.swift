extension DoctorCode {
    /// The section that reports the code. A finding about the host specifies its own.
    package var section: String {
        switch self {
        case .nodeUnreachable, .nodeForbidden, .nodeUnresponsive, .nodeRequestFailed, .nodeOutdated,
            .configInvalid, .tokenMissing, .tokenInvalid, .serviceFailed, .nodeRevoked,
            .duplicateIdentity, .addressRange, .duplicateAddress, .duplicateHostname, .dnsZoneFull,
            .differentMesh, .peerUnresolved, .stateNotSaved, .ledgerQuarantine, .ledgerQuota,
            .reloadFailed,
            .configIgnored, .addressIgnored, .nodeWarning, .notJoined, .optionFallback,
            .optionAuthorRevoked, .policySettingIgnored, .capacityLow, .endpointUnresolved,
            .stateVolatile:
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
            .staticPeersUnreachable, .lockedOut, .peersLocal, .relayDisabled, .relayLimitReached,
            .udpDisabled, .udpUnstable, .tunnelFailed, .tunnelFiltered, .peerDetour, .peersOnline,
            .peerNotReached, .peerOffline, .tunnelWorks, .tunnelUnproven:
            "paths"
        case .routeActive, .routeNotAccepted, .routeUnused, .routeRejected, .routeUnreachable,
            .routeDetached, .subnetRouteMissing:
            "routes"
        case .exitAdvertised, .exitActive, .exitUnavailable, .captivePortal, .exitNoDefaultRoute,
            .exitClosedSubnet, .exitNoDNS, .exitUplinkHosts, .exitPolicyRule, .exitStaticRoute:
            "exit"
        case .podsReachable, .podsUnreachable: "pods"
        case .guestReady, .guestMemberOffline, .guestNoIPv4: "guests"
        case .proxyActive, .forwardUnknownHost: "proxy"
        case .portOpen, .portIdle, .portInUse, .portFailed: "ports"
        case .packetCipher: "packets"
        case .sandboxActive, .sandboxOff: "sandbox"
        case .resolvConf, .resolvConfMissing, .resolvedWithoutDBus, .resolvConfNetworkManager,
            .dnsThroughProxy, .dnsOff, .upstreamsRespond, .upstreamsMissing, .upstreamsDegraded,
            .upstreamsDown, .hostnameResolves, .hostnameUnresolved, .containerNamesHidden,
            .resolvconfBlocked:
            "names"
        case .dhtOff, .dhtConnected, .dhtNoBootstrap, .dhtUnreachable, .dhtServing, .dhtClientOnly,
            .dhtClockWrong, .externalAddress:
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
