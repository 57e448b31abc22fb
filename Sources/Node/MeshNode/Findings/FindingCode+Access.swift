import MeshBase

/// The findings about guests, the proxy, exposed ports and DNS.
extension FindingCode {
    /// A guest can connect.
    package static let guestReady = Self("guest-ready", .guests, .good)
    /// The member that a guest connects through is offline.
    package static let guestMemberOffline = Self("guest-member-offline", .guests, .note)
    /// A guest's IPv4 address is no longer available.
    package static let guestNoIPv4 = Self("guest-no-ipv4", .guests, .note)
    /// The proxy or a port forward is listening.
    package static let proxyActive = Self("proxy-active", .proxy, .good)
    /// No member has the hostname in `forward`.
    package static let forwardUnknownHost = Self(
        "forward-unknown-host", .proxy, .note,
        remedy: Remedy(.local(.listNames)).then(.manual("correct the forward option"))
            .then(.restartNode()))
    /// An exposed port works.
    package static let portOpen = Self("port-open", .ports, .good)
    /// No application listens behind an exposed port.
    package static let portIdle = Self("port-idle", .ports, .note)
    /// An application already uses an exposed port on the mesh address.
    package static let portInUse = Self("port-in-use", .ports, .problem)
    /// An exposed port could not be opened.
    package static let portFailed = Self("port-failed", .ports, .problem)
    /// What manages /etc/resolv.conf, and the servers that it lists.
    package static let resolvConf = Self("resolv-conf", .names, .good)
    /// /etc/resolv.conf is missing.
    package static let resolvConfMissing = Self(
        "resolv-conf-missing", .names, .problem,
        text: "/etc/resolv.conf is missing or is a broken symlink",
        remedy: Remedy(.manual("create the file, or start the service that manages it")))
    /// systemd-resolved manages resolv.conf, but D-Bus does not respond.
    package static let resolvedWithoutDBus = Self(
        "resolved-without-dbus", .names, .problem,
        remedy: Remedy(.shell("systemctl start dbus && systemctl enable --now systemd-resolved")))
    /// NetworkManager manages resolv.conf.
    package static let resolvConfNetworkManager = Self(
        "resolv-conf-network-manager", .names, .detail)
    /// The node's mount over resolv.conf made the installation of resolvconf fail.
    package static let resolvconfBlocked = Self(
        "resolvconf-blocked", .names, .note,
        text: "dpkg could not configure resolvconf, because the node's file is mounted over "
            + "resolv.conf")
    /// The proxy resolves mesh hostnames.
    package static let dnsThroughProxy = Self(
        "dns-through-proxy", .names, .good, text: "the proxy resolves mesh hostnames")
    /// This node's DNS server is off.
    package static let dnsOff = Self(
        "dns-off", .names, .detail, text: "this node's DNS server is off")
    /// The upstream DNS servers respond.
    package static let upstreamsRespond = Self("upstreams-respond", .names, .good)
    /// No upstream DNS server is configured.
    package static let upstreamsMissing = Self(
        "upstreams-missing", .names, .problem, text: "no upstream DNS server is configured")
    /// Some upstream DNS servers do not respond, or refuse every query.
    package static let upstreamsDegraded = Self("upstreams-degraded", .names, .detail)
    /// Each upstream DNS server is unresponsive or refuses every query.
    package static let upstreamsDown = Self("upstreams-down", .names, .problem)
    /// The node runs in a container, and does not query Docker's DNS server.
    package static let containerNamesHidden = Self(
        "container-names-hidden", .names, .note,
        text: "Docker's container names do not resolve, because the exit node or dns-upstream "
            + "replaces Docker's DNS server")
    /// Applications can resolve this node's name.
    package static let hostnameResolves = Self("hostname-resolves", .names, .good)
    /// Applications cannot resolve this node's name, or get a wrong address. It is a problem if the
    /// [DNS integration](docs/guides/dns.md) is on.
    package static let hostnameUnresolved = Self(
        "hostname-unresolved", .names, .problem, .note, .detail, .starting, deadline: .seconds(300))
    /// Containers on Docker's default bridge bypass systemd-resolved, so they cannot resolve mesh
    /// names.
    package static let dockerWithoutMeshNames = Self(
        "docker-without-mesh-names", .names, .note,
        text: "containers on Docker's default bridge cannot resolve mesh names, because Docker "
            + "bypasses systemd-resolved there")
}
