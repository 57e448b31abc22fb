import ClusterModel
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery

/// Options for the node and its connectivity.
extension NodeOption {
    package static let token = NodeOption(
        "token", nil,
        "Use this token. Prefer token-file or the environment variable: other users can read a "
            + "command line. (default: none)", takes: "a token", RedactedText.init
    ) { $0.token = $1 }.withEdgevpnName("EDGEVPNTOKEN")

    package static let tokenFile = NodeOption(
        "token-file", nil,
        "Read the token from this file. (default: the systemd credential edgevpn-token, then "
            + "/etc/edgevpn/token)", takes: "a file name", nonEmpty
    ) { $0.tokenFile = $1 }

    package static let owner = NodeOption(
        "owner", "key",
        "Accept this public key as the mesh's owner, even without the previous owner's "
            + "signature. (default: the token's root key, or its successor)",
        takes: "a public key of 64 hex digits", { Bytes32(hex: $0) }
    ) { $0.owner = NodeID($1) }.shared

    package static let stateDirectory = NodeOption(
        "state-dir", "dir",
        "Store the node's identity and state in this directory. "
            + "(default: /var/lib/edgevpn, or /usr/local/.edgevpn if /usr/local is a separate "
            + "mount; ~/.local/state/edgevpn without root)", takes: "an absolute path", absolutePath
    ) { $0.stateDirectory = $1 }

    package static let interface = NodeOption(
        "interface", "name",
        "Set the name of the TUN interface, or pass none to run without an interface and "
            + "without root (beta). (default: edgevpn0)",
        takes: "none, or a name of 1 to 15 letters, digits, '.', '_' and '-'", interfaceName
    ) { $0.interfaceName = $1 == "none" ? nil : $1 }.withBooleanValues(off: "none").withEdgevpnName(
        "IFACE")

    package static let address = NodeOption(
        "address", "address",
        "Use this IPv4 address in the mesh. (default: derived from the node's key)",
        takes: "IPV4 or IPV4/LENGTH, with a length from 8 to 28", overlayAddress
    ) { ($0.fixedIPv4, $0.addressLength) = ($1.address, $1.length) }.withEdgevpnName("ADDRESS")
        .settable(by: .localCommand)

    package static let hostname = NodeOption(
        "hostname", "name",
        "Set the node's hostname in the mesh (in a cluster, from the next start). (default: the machine's hostname)",
        takes: "one DNS label", hostLabel
    ) { $0.hostname = $1 }
    .settable(by: .remoteCommand)

    package static let site = NodeOption(
        "site", "name",
        "Set the machine's site, which guides the placement of servers and is its Kubernetes "
            + "zone. (default: inferred from the LAN and the public address)",
        takes: "1 to 63 letters and digits, with '-', '_' or '.' between them",
        { SiteFact.isValidName($0) ? $0 : nil }
    ) { $0.site = $1 }
    .settable(by: .policy)

    package static let keepBackups = NodeOption(
        "keep-backups", "count",
        "Fetch an encrypted backup of the cluster every 12 hours, and keep this many in the state "
            + "directory (beta). The machine needs the grant backup. (default: 0, which fetches none)",
        takes: "a number from 0 to 1000",
        { Int($0).flatMap { (0...1_000).contains($0) ? $0 : nil } }
    ) { $0.keptBackups = $1 }
    .settable(by: .policy)

    package static let ephemeral = NodeOption.flag(
        "ephemeral",
        "Let the other nodes forget this node shortly after it stops. Use this for CI jobs and "
            + "containers. (default: off)"
    ) { $0.isEphemeral = $1 }

    package static let visitor = NodeOption.flag(
        "visitor",
        "Stay a member while offline, without being searched for or reported as missing. Use "
            + "this for laptops. (default: off)"
    ) { $0.isVisitor = $1 }

    package static let listen = NodeOption(
        "listen", "port",
        "Listen for peers on this UDP port. (default: a random port, reused after restarts)",
        takes: "a port from 1 to 65535", port
    ) { $0.listenPort = $1 }
    .settable(by: .localCommand)

    package static let peer = NodeOption.list(
        "peer", "host:port",
        "Contact a peer at this address, in addition to automatic discovery. Can be "
            + "repeated. (default: none)", takes: "HOST:PORT",
        hostAndPort
    ) { $0.peers = $1 }.shared
        .settable(by: .policy)

    package static let advertiseEndpoint = NodeOption.list(
        "advertise-endpoint", "host:port",
        "Advertise an address that is forwarded to this node's UDP port, such as a container's "
            + "published port. Can be repeated. (default: none)",
        takes: "HOST:PORT or [IPV6]:PORT, with an address that other machines can reach",
        reachableEndpoint
    ) { $0.advertisedEndpoints = $1 }
    .settable(by: .remoteCommand)

    package static let transport = NodeOption(
        "transport", "auto|tcp|tls",
        "Choose how to reach peers outside the LAN. auto prefers UDP. For a network that "
            + "throttles UDP, tcp uses only TCP or TLS, and tls only TLS on port 443. (default: auto)",
        takes: "auto, tcp or tls", { TransportMode(rawValue: $0) }
    ) { $0.transport = $1 }
    .settable(by: .remoteCommand)

    package static let dht = NodeOption(
        "dht", nil,
        "Discover peers through a DHT: off, private or public (beta). (default: set by the token)",
        takes: "off, private or public", { named($0, among: DHTMode.self) }
    ) { $0.dhtMode = $1 }.withBooleanValues(off: "off").withEdgevpnName("EDGEVPNDHT").shared
        .settable(by: .localCommand)

    package static let dhtBootstrap = NodeOption.list(
        "dht-bootstrap", "host:port",
        "Join the DHT through this bootstrap node. Can be repeated. (default: well-known "
            + "nodes for the public DHT)",
        takes: "HOST:PORT", hostAndPort
    ) { $0.dhtBootstrap = $1 }.shared
        .settable(by: .policy)

    package static let dhtAnnounce = NodeOption.flag(
        "dht-announce",
        "Announce this machine on the DHT the way BitTorrent clients do. Third parties "
            + "can then list it there. (default: off)"
    ) { $0.announcesOnDHT = $1 }.shared
        .settable(by: .localCommand)

    package static let dhtPlain = NodeOption.flag("dht-plain", "") { $0.isDHTPlain = $1 }.shared
        .settable(by: .localCommand)

    package static let mdns = NodeOption.flag(
        "mdns", "Discover peers on the LAN with multicast DNS. (default: on)"
    ) { $0.usesLocalDiscovery = $1 }.withEdgevpnName("EDGEVPNMDNS").shared
        .settable(by: .policy)

    package static let relay = NodeOption(
        "relay", "rate",
        "Limit the traffic that this node relays for peers that have no direct path: "
            + "off, unlimited, or a rate in bits per second. The node's own traffic has priority. "
            + "(default: unlimited)",
        takes: "off, unlimited or a rate in bits per second, such as 10M (at least 64k)",
        relayBudget
    ) { $0.relay = $1 }.withBooleanValues(off: "off").withEdgevpnName("EDGEVPN_RELAY_SERVICE")
        .settable(by: .policy)

    package static let metered = NodeOption.flag(
        "metered",
        "Minimize background traffic on a cellular or satellite uplink. Besides its LAN and its "
            + "cluster, the node keeps one connection. It neither relays for peers nor serves the DHT. (default: off)"
    ) { $0.isMetered = $1 }
    .settable(by: .policy)

    package static let relayTLS = NodeOption.toggle(
        "relay-tls",
        "Accept TLS connections on port 443 from peers whose network blocks all other "
            + "traffic. (default: off)"
    ) { $0.relaysOverTLS = $1 }.shared
        .settable(by: .localCommand)

    package static let portMapping = NodeOption(
        "port-mapping", "auto|off",
        "Request a UDP port mapping from the gateway with PCP, NAT-PMP or UPnP. "
            + "(default: auto)", takes: "auto or off", { ["auto": true, "off": false][$0] }
    ) { $0.mapsPorts = $1 }.withBooleanValues(on: "auto", off: "off").withEdgevpnName(
        "EDGEVPNNATMAP"
    ).shared
        .settable(by: .localCommand)

    package static let birthdayPunching = NodeOption(
        "birthday-punching", "auto|on|off",
        "Connect through a NAT with random ports, by opening 256 local ports or probing up to "
            + "1,536 ports of the peer's NAT. auto does so if no relay reaches the peer; on, set "
            + "on both nodes, also replaces a relay. (default: auto)",
        takes: "auto, on or off", { PortGuessingMode(rawValue: $0) }
    ) { $0.portGuessing = $1 }.withBooleanValues(on: "on", off: "off").shared
        .settable(by: .policy)

    package static let openFirewall = NodeOption.flag(
        "open-firewall",
        "Configure the host firewall to accept traffic from the mesh interface, and multicast "
            + "DNS, while the node runs. (default: off)"
    ) { $0.opensFirewall = $1 }.shared
        .settable(by: .localCommand)

    package static let route = NodeOption.list(
        "route", "network",
        "Advertise a subnet that members can reach through this machine. Use "
            + "LAN=ADVERTISED to advertise it under another prefix of the same length (1:1 "
            + "NAT). Can be repeated. (default: none)",
        takes:
            "a routable subnet such as 192.168.7.0/24 (not a default route), or "
            + "LAN=ADVERTISED, such as 192.168.1.0/24=10.201.1.0/24",
        { PrefixMapping($0) }
    ) { config, routes in
        config.offeredNetworks = routes.map(\.advertised)
        config.mappedNetworks = [:]
        for route in routes where route.isMapped {
            config.mappedNetworks[route.advertised] = route.lan
        }
    }
    .settable(by: .policy)

    package static let acceptRoutes = NodeOption.list(
        "accept-routes", "networks",
        "Accept subnet routes that peers advertise: off, all, or only routes within the "
            + "listed prefixes. (default: off)",
        takes: "off, all or prefixes such as 192.168.7.0/24", acceptedNetworks
    ) { $0.acceptedNetworks = $1.flatMap { $0 } }.withBooleanValues(on: "all", off: "off")
        .settable(by: .policy)

    package static let routeMasquerade = NodeOption.toggle(
        "route-masquerade",
        "Apply source NAT to traffic forwarded to --route subnets. Turn this off if "
            + "those subnets have a route back to the mesh. (default: on)"
    ) { $0.masqueradesRoutes = $1 }
    .settable(by: .policy)

    package static let trustedNetwork = NodeOption.list(
        "trusted-network", "subnet",
        "Let hosts in this subnet reach this machine's mesh addresses, pods and cluster ports "
            + "without the tunnel. The access policy does not apply to them. Can be repeated. "
            + "(default: none)",
        takes: "a subnet such as 192.168.7.0/24, or one address", { IPPrefix($0) }
    ) { $0.trustedNetworks = $1 }
    .settable(by: .policy)

    package static let clusterPorts = NodeOption(
        "cluster-ports", "auto|open|closed",
        "Choose whether hosts outside the mesh can reach the cluster's API, kubelet, etcd and "
            + "registry. auto closes them, unless this machine has a tls-san. "
            + "Revoking a cluster machine closes them too. (default: auto)",
        takes: "auto, open or closed", { ClusterPortMode(rawValue: $0) }
    ) { $0.clusterPorts = $1 }
    .settable(by: .remoteCommand)

    package static let clusterNetwork = NodeOption.flag(
        "cluster-network",
        "Route to the cluster's pods and ClusterIPs, and resolve cluster.local (beta). (default: off)"
    ) { $0.routesClusterNetwork = $1 }
    .settable(by: .policy)

    package static let loadBalancer = NodeOption(
        "load-balancer", "all|class",
        "Choose which LoadBalancer Services get a mesh address (beta): all, or only those with "
            + "loadBalancerClass edgevpn-swift/mesh. If one server has class, it applies to the "
            + "whole cluster. (default: all)",
        takes: "all or class", { LoadBalancerScope(rawValue: $0) }
    ) { $0.loadBalancer = $1 }
    .settable(by: .policy)

    package static let routeDNS = NodeOption.list(
        "route-dns", "suffix=address",
        "Advertise a DNS server in a --route subnet. Peers that accept the route use it "
            + "for the suffix and for reverse lookups in the subnet. Can be repeated. "
            + "(default: none)",
        takes: "SUFFIX=ADDRESS, such as home.lan=192.168.7.1", networkResolver
    ) { $0.networkResolvers = $1 }
    .settable(by: .policy)

    package static let offerExit = NodeOption.flag(
        "offer-exit",
        "Advertise this machine as an exit node (beta). Peers select it with --exit-node. "
            + "(default: off)"
    ) { $0.offersExit = $1 }
    .settable(by: .policy)

    package static let exitNode = NodeOption(
        "exit-node", "name",
        "Send all traffic that has no more specific route through this exit node (beta), "
            + "specified by hostname or node ID. The local network stays reachable. "
            + "(default: off)",
        takes: "a member's hostname or node ID, or off", nonEmpty
    ) { $0.exitNode = $1 == "off" ? nil : $1 }.withBooleanValues(off: "off")
        .settable(by: .remoteCommand)

    package static let exitFallback = NodeOption(
        "exit-fallback", "block|direct",
        "Choose what happens to Internet traffic while the exit node is unreachable: "
            + "block drops it (kill switch), and direct sends it through the local network. "
            + "(default: block)",
        takes: "block or direct", { ExitFallback(rawValue: $0) }
    ) { $0.exitFallback = $1 }
    .settable(by: .remoteCommand)

    package static let shards = NodeOption(
        "shards", "count",
        "Set the number of packet processing threads, or 0 to choose automatically. "
            + "(default: 0)",
        takes: "0 (automatic) to \(shardLimit)", shardCount
    ) { $0.shards = $1 }
    .settable(by: .localCommand)

    package static let aes = NodeOption.toggle(
        "aes",
        "Use a variant of WireGuard with AES-256-GCM when both CPUs have AES instructions. Turn "
            + "this off to use only standard WireGuard, which is slower. (default: on)"
    ) { $0.allowsAES = $1 }
    .settable(by: .localCommand)

    package static let packetCipher = NodeOption(
        "packet-cipher", "library",
        "Select the library that encrypts packets: \(cipherLibraryChoices). auto selects "
            + "the fastest on this machine. (default: auto)",
        takes: cipherLibraryChoices, cipherLibrary
    ) { $0.cipherLibrary = $1 }
    .settable(by: .localCommand)
}
