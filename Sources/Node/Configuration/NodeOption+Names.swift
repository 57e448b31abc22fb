import NetAddress

/// Options for the DNS server and the system resolver.
extension NodeOption {
    package static let dns = NodeOption(
        "dns", "address:port",
        "Serve DNS on this address, or pass off to disable the DNS server. "
            + "(default: on, which is port 53 of the node's mesh addresses)",
        takes: "on, ADDRESS:PORT or off", dnsListen
    ) { $0.dns = $1 }.withBooleanValues(off: "off").withEdgevpnName("DNSADDRESS")
        .settable(by: .policy)

    package static let dnsZone = NodeOption(
        "dns-zone", "zone",
        "Set the DNS zone for the mesh's hostnames. (default: MESH-NAME.internal)",
        takes: "a domain name",
        domainName
    ) { $0.dnsZone = $1 }.shared
        .settable(by: .localCommand)

    package static let dnsUpstream = NodeOption.list(
        "dns-upstream", "address",
        "Forward queries for names outside the mesh to this DNS server. Can be repeated. "
            + "(default: the servers in resolv.conf)",
        takes: "ADDRESS, ADDRESS:PORT or tls://ADDRESS#NAME", upstream
    ) { $0.dnsUpstreams = $1 }.withEdgevpnName("DNSFORWARDSERVER")
        .settable(by: .policy)

    package static let dnsRoute = NodeOption.list(
        "dns-route", "suffix=address",
        "Forward queries for a domain suffix to a specific DNS server (split DNS). Can "
            + "be repeated. (default: none)", takes: "SUFFIX=ADDRESS",
        resolverRoute
    ) { $0.dnsRoutes = $1 }.shared
        .settable(by: .policy)

    package static let dnsClient = NodeOption.list(
        "dns-client", "network",
        "Allow DNS queries from these clients, in addition to this machine and the mesh: "
            + "a subnet, containers (on this machine) or none. Can be repeated. "
            + "(default: containers)",
        takes: "a subnet such as 192.168.7.0/24, containers or none", DNSClientRule.init
    ) { $0.dnsClients = AllowedDNSClients($1) }
    .settable(by: .policy)

    package static let dnsQueryLog = NodeOption.flag(
        "dns-query-log",
        "Log every DNS query that the node answers. The log reveals which sites users "
            + "visit. (default: off)"
    ) { $0.logsDNSQueries = $1 }
    .settable(by: .policy)

    package static let dnsIntegration = NodeOption(
        "dns-integration", "mode",
        "Configure this machine's resolver to use the node's DNS server: auto, off, "
            + "resolved, resolvconf or file. (default: auto on new nodes if existing DNS keeps "
            + "working, otherwise off)",
        takes: "auto, off, resolved, resolvconf or file", DNSIntegrationMode.init(rawValue:)
    ) { $0.dnsIntegration = $1 }.withBooleanValues(on: "auto", off: "off")
        .settable(by: .policy)
}
