import MeshBase

/// The findings about discovery and the paths to peers.
extension FindingCode {
    /// Too few peers have responded to determine the NAT type.
    package static let natUnknown = Self("nat-unknown", .paths, .detail)
    /// This machine is not behind a NAT.
    package static let natNone = Self("nat-none", .paths, .good)
    /// The NAT maps each connection to a different port.
    package static let natSymmetric = Self("nat-symmetric", .paths, .detail, .note)
    /// The NAT allows hole punching.
    package static let natTraversable = Self("nat-traversable", .paths, .good)
    /// The gateway forwards a port to this node.
    package static let portMapped = Self("port-mapped", .paths, .good)
    /// The gateway forwards no port to this node.
    package static let portNotMapped = Self(
        "port-not-mapped", .paths, .detail,
        text:
            "no port mapping on the gateway (it needs UPnP, NAT-PMP or PCP there, and \"port-mapping: auto\")"
    )
    /// No peer has been discovered. It is a problem if a configured peer has not responded for a
    /// minute, and a detail on a working cluster of one machine.
    package static let noPeers = Self("no-peers", .paths, .waiting, .problem, .detail)
    /// A machine replies through the DHT, but hole punching to it fails.
    package static let peerNotReached = Self("peer-not-reached", .paths, .problem)
    /// Peers are known, but none responds.
    package static let peersUnreachable = Self(
        "peers-unreachable", .paths, .starting, .problem, text: "no peer responds over UDP or TCP")
    /// Most members are offline, but one announces itself on the LAN with an unknown secret. This
    /// machine is probably revoked or pending.
    package static let lockedOut = Self("locked-out", .paths, .problem)
    /// Other peers are online, but no address in `peer` or in the token has responded for 90 s.
    package static let staticPeersUnreachable = Self(
        "static-peers-unreachable", .paths, .note,
        text:
            "no configured peer responds, so this node may not find the other sites after a restart"
    )
    /// All peers are on the LAN, and the node has neither a `peer` nor the public DHT to find
    /// others.
    package static let peersLocal = Self(
        "peers-local", .paths, .good, text: "all peers are on this machine's LAN")
    /// Every configured peer has `relay: off` or is metered. Such a node also accepts no TCP
    /// connections.
    package static let relayDisabled = Self(
        "relay-disabled", .paths, .note,
        text:
            "no configured peer relays traffic, so machines behind NATs or without UDP may be cut off"
    )
    /// This machine, or a relay that it uses, has dropped packets at its
    /// [`relay` limit](docs/reference/networks.md#relays) in the last hour.
    package static let relayLimitReached = Self("relay-limit-reached", .paths, .note)
    /// All traffic uses TCP.
    package static let udpBlocked = Self(
        "udp-blocked", .paths, .note,
        remedy: Remedy(
            .manual(
                "allow outbound UDP (any port) for direct connections, here and on that peer"
            ),
            "unless that peer's transport option selects TCP"))
    /// `transport` is `tcp` or `tls`.
    package static let udpDisabled = Self("udp-disabled", .paths, .detail, .note)
    /// At least one peer responds.
    package static let peersOnline = Self("peers-online", .paths, .good)
    /// This machine is sending packets to a member that is offline.
    package static let peerOffline = Self("peer-offline", .paths, .problem)
    /// A packet has arrived through a tunnel in the last 25 s.
    package static let tunnelWorks = Self(
        "tunnel-works", .paths, .good, text: "packets arrive through the tunnels")
    /// No packet has arrived through a tunnel in the last 25 s, although `doctor` pinged up to
    /// three peers.
    package static let tunnelUnproven = Self(
        "tunnel-unproven", .paths, .starting,
        text: "no packet has arrived through a tunnel recently")
    /// A peer is running, but packets inside its tunnel get no response.
    package static let tunnelFailed = Self("tunnel-failed", .paths, .problem)
    /// The direct path to a peer drops the tunnel's packets, so traffic takes another path.
    package static let tunnelFiltered = Self(
        "tunnel-filtered", .paths, .note,
        remedy: Remedy(.manual("allow them on the firewall, or ask the provider")))
    /// Traffic to a peer has fallen back from UDP five times in five minutes.
    package static let udpUnstable = Self(
        "udp-unstable", .paths, .note,
        remedy: Remedy(
            .set("transport", "tcp"),
            "if this machine's provider throttles UDP, and a public peer that relays accepts TCP"
        ).or(.set("transport", "tcp", on: .described("the other end")), "if its provider does"))
    /// A peer is connected through another VPN or a standby uplink.
    package static let peerDetour = Self("peer-detour", .paths, .note)
    /// The proxy in `HTTPS_PROXY` is invalid or unreachable, or refuses the connection to a peer.
    /// It is a note while another peer responds.
    package static let httpProxyFailed = Self("http-proxy-failed", .paths, .problem, .note)
    /// `relay-tls` is on, and the node cannot listen on port 443.
    package static let relayTLSFailed = Self(
        "relay-tls-failed", .paths, .problem,
        remedy: Remedy(.restartNode(), "if the node lacks the permission")
            .or(.manual("stop the process that `ss -ltnp 'sport = :443'` shows"))
            .or(
                .set("relay-tls", "off"), "if another peer can relay over TLS"
            ))
    /// Counts the peers that are connected directly or are idle.
    package static let peerDirect = Self("peer-direct", .paths, .good)
    /// A peer is connected over TCP or TLS.
    package static let peerOverTCP = Self("peer-over-tcp", .paths, .note)
    /// A peer is connected through a relay.
    package static let peerRelayed = Self("peer-relayed", .paths, .note)
    /// A peer has not responded.
    package static let peerUnresponsive = Self("peer-unresponsive", .paths, .note)
    /// UDP segmentation offload corrupts packets, so it is off.
    package static let segmentationOff = Self(
        "segmentation-off", .paths, .note,
        remedy: Remedy(.manual("upgrade the kernel"))
            .or(
                .manual(
                    "run `ethtool -K INTERFACE tx-udp-segmentation off` for the outgoing interface"
                )))
    /// The DHT is off.
    package static let dhtOff = Self(
        "dht-off", .dht, .detail, text: "the DHT is off",
        remedy: Remedy(
            .set("dht", "public"),
            "if nodes behind NAT must discover each other without a configured peer"
        ).then(.restartNode()))
    /// DHT nodes respond.
    package static let dhtConnected = Self("dht-connected", .dht, .good)
    /// A private DHT has no known member.
    package static let dhtNoBootstrap = Self(
        "dht-no-bootstrap", .dht, .detail, text: "private, with no known member to bootstrap from",
        remedy: Remedy(.run(.set(.additionalPeer), on: .thisMachine)))
    /// No DHT node responds. It is a problem after a minute without peers.
    package static let dhtUnreachable = Self("dht-unreachable", .dht, .detail, .waiting, .problem)
    /// This machine's clock is too wrong to find other sites through the DHT.
    package static let dhtClockWrong = Self(
        "dht-clock-wrong", .dht, .problem, .note,
        text: "this machine's clock is set to a date before this release, so the node cannot find "
            + "other sites through the DHT",
        remedy: Remedy(.shell("timedatectl set-ntp true"))
            .or(.manual("set the clock with `date`"), "if the machine has no time service"))
    /// This node serves queries in the public DHT.
    package static let dhtServing = Self("dht-serving", .dht, .good)
    /// No query from the public DHT has arrived yet.
    package static let dhtClientOnly = Self(
        "dht-client-only", .dht, .good,
        text: "client only, because no inbound query has arrived yet")
    /// This node's address as the DHT observes it.
    package static let externalAddress = Self("external-address", .dht, .good)
}
