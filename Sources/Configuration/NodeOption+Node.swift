import MeshNode
import NetAddress

/// What concerns the node and its ways to the others.
extension NodeOption {
    package static let token = NodeOption("token", nil, "", takes: "text", RedactedText.init) {
        $0.token = $1
    }.called("EDGEVPNTOKEN")

    package static let tokenFile = NodeOption(
        "token-file", nil, "", takes: "a file name", nonEmpty
    ) { $0.tokenFile = $1 }

    package static let stateDirectory = NodeOption(
        "state-dir", "dir", "Where state lives.", takes: "an absolute path", absolutePath
    ) { $0.stateDirectory = $1 }

    package static let interface = NodeOption(
        "interface", "name", "The TUN device, or none. Default edgevpn0.",
        takes: "none, or a name of 1 to 15 letters, digits, '.', '_' and '-'", interfaceName
    ) { $0.interfaceName = $1 == "none" ? nil : $1 }.saying(off: "none").called("IFACE")

    package static let address = NodeOption(
        "address", "address", "The overlay IPv4 address. Default: from the node's key.",
        takes: "IPV4 or IPV4/LENGTH with 8 to 28", overlayAddress
    ) { ($0.fixedIPv4, $0.addressLength) = ($1.address, $1.length) }.called("ADDRESS")

    package static let hostname = NodeOption(
        "hostname", "name", "Default: the machine's.", takes: "one DNS label", hostLabel
    ) { $0.hostname = $1 }

    package static let listen = NodeOption(
        "listen", "port", "The UDP port. Default: random once, then kept.",
        takes: "a port from 1 to 65535", port
    ) { $0.listenPort = $1 }

    package static let peer = NodeOption.list(
        "peer", "host:port", "Where members may be found; may be repeated.", takes: "HOST:PORT",
        hostAndPort
    ) { $0.peers = $1 }.shared

    package static let dht = NodeOption(
        "dht", nil, "Find members by DHT: off, private, public. Default: the token's.",
        takes: "off, private or public", { named($0, among: DHTMode.self) }
    ) { $0.dhtMode = $1 }.saying(off: "off").called("EDGEVPNDHT").shared

    package static let dhtBootstrap = NodeOption.list(
        "dht-bootstrap", "host:port", "Nodes of the DHT to begin with; may be repeated.",
        takes: "HOST:PORT", hostAndPort
    ) { $0.dhtBootstrap = $1 }.shared

    package static let dhtAnnounce = NodeOption.flag(
        "dht-announce",
        "Announce this machine on the DHT as BitTorrent does; strangers may list it there."
    ) { $0.announcesOnDHT = $1 }.shared

    package static let dhtPlain = NodeOption.flag("dht-plain", "") { $0.isDHTPlain = $1 }.shared

    package static let mdns = NodeOption.flag(
        "mdns", "Find members on the LAN by multicast DNS."
    ) { $0.usesLocalDiscovery = $1 }.called("EDGEVPNMDNS").shared

    package static let relay = NodeOption(
        "relay", "rate",
        "What this machine carries for members that do not reach each other: off, unlimited, or "
            + "bits a second. Default 10M.",
        takes: "off, unlimited or bits a second such as 10M", relayBudget
    ) { $0.relay = $1 }.saying(off: "off").called("EDGEVPN_RELAY_SERVICE")

    package static let relayTLS = NodeOption(
        "relay-tls", "on|off",
        "Whether members whose network lets nothing else out may come by TLS on port 443: on or "
            + "off. Default off.", takes: "on or off", onOrOff
    ) { $0.relaysByTLS = $1 }.saying(on: "on", off: "off").shared

    package static let portMapping = NodeOption(
        "port-mapping", "auto|off",
        "Whether the gateway is asked to send a UDP port here (PCP, NAT-PMP, UPnP): auto or off. "
            + "Default auto.", takes: "auto or off", { ["auto": true, "off": false][$0] }
    ) { $0.mapsPorts = $1 }.saying(on: "auto", off: "off").called("EDGEVPNNATMAP").shared

    package static let birthdayPunching = NodeOption(
        "birthday-punching", "on|off",
        "Whether up to 256 ports are opened here, or 512 of another router tried, where two NATs "
            + "leave no other direct way: on or off, on both machines. Default off.",
        takes: "on or off", onOrOff
    ) { $0.guessesPorts = $1 }.saying(on: "on", off: "off").shared

    package static let openFirewall = NodeOption.flag(
        "open-firewall",
        "Let this machine's firewall accept what comes in by the device, until the node ends."
    ) { $0.opensFirewall = $1 }.shared

    package static let route = NodeOption.list(
        "route", "network",
        "Advertise a subnet that members may reach through this machine. Write LAN=ADVERTISED to "
            + "advertise it under another prefix of the same length (1:1 NAT). May be repeated.",
        takes:
            "a network such as 192.168.7.0/24 that a router can forward to, no default route; or "
            + "LAN=ADVERTISED, such as 192.168.1.0/24=10.201.1.0/24",
        { SubnetRoute($0) }
    ) { config, routes in
        config.offeredNetworks = routes.map(\.advertised)
        config.mappedNetworks = [:]
        for route in routes where route.isMapped {
            config.mappedNetworks[route.advertised] = route.lan
        }
    }

    package static let acceptRoutes = NodeOption.list(
        "accept-routes", "networks",
        "Which networks behind others this machine reaches through them: off, all, or those in "
            + "the blocks that are named. Default off.",
        takes: "off, all or networks such as 192.168.7.0/24", acceptedNetworks
    ) { $0.acceptedNetworks = $1.flatMap { $0 } }.saying(on: "all", off: "off")

    package static let routeMasquerade = NodeOption(
        "route-masquerade", "on|off",
        "Whether what members send into the networks of --route comes from this machine's address "
            + "there: on, or off where those networks have a way back to the mesh. Default on.",
        takes: "on or off", onOrOff
    ) { $0.masqueradesRoutes = $1 }.saying(on: "on", off: "off")

    package static let routeDNS = NodeOption.list(
        "route-dns", "suffix=address",
        "A name server in a network of --route that knows the names below a suffix; who accepts the "
            + "network asks it for these and for the network's reverse names. May be repeated.",
        takes: "SUFFIX=ADDRESS, such as home.lan=192.168.7.1", networkResolver
    ) { $0.networkResolvers = $1 }

    package static let offerExit = NodeOption.flag(
        "offer-exit",
        "Let those members reach the Internet through this machine that name it with --exit-node."
    ) { $0.offersExit = $1 }

    package static let exitNode = NodeOption(
        "exit-node", "name",
        "The member through which this machine reaches whatever no more specific route covers, by "
            + "name or id, or off. Its own network stays reachable. Default off.",
        takes: "the name or id of a member, or off", nonEmpty
    ) { $0.exitNode = $1 == "off" ? nil : $1 }.saying(off: "off")

    package static let exitFallback = NodeOption(
        "exit-fallback", "block|direct",
        "While the machine of --exit-node does not answer, packets for the Internet go nowhere "
            + "(block) or leave directly (direct). Default block.",
        takes: "block or direct", { ExitFallback(rawValue: $0) }
    ) { $0.exitFallback = $1 }

    package static let shards = NodeOption(
        "shards", "count", "Packet threads. Default 0: as many as suit this machine.",
        takes: "0 (automatic) to \(shardLimit)", shardCount
    ) { $0.shards = $1 }

    package static let packetCipher = NodeOption(
        "packet-cipher", "library",
        "The library that encrypts packets: \(cipherLibraryWords). Default auto: the fastest here.",
        takes: cipherLibraryWords, cipherLibrary
    ) { $0.cipherLibrary = $1 }
}
