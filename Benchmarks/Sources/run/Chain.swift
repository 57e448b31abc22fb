import Foundation

/// Sites behind NATs, by default with the same LAN addresses. Site 0 has the laptop.
///
///     [hub 45.32.0.1] -- bridge -- [router rN, 45.32.0.10+N] -- bridge -- [sNmM 192.168.1.10+M]
struct Chain {
    let lab: Lab
    static let hubAddress: String = "45.32.0.1"

    init(_ lab: Lab) throws {
        self.lab = lab
        try lab.addNamespace("hub")
        try addBridge(in: "hub", address: Self.hubAddress)
    }

    static func machine(_ number: Int, at site: Int) -> String { "s\(site)m\(number)" }

    func addSite(_ site: Int, machines: Int, lan: String = "192.168.1") throws {
        let router = "r\(site)"
        try attach(router, to: "hub", address: "45.32.0.\(10 + site)", gateway: Self.hubAddress)
        try addBridge(in: router, address: "\(lan).1")
        try execute(lab.inside(router, ["sysctl", "-q", "net.ipv4.ip_forward=1"]))
        let rules = """
            table ip router {
                chain out { type nat hook postrouting priority 100; oifname eth0 masquerade; }
                chain in { type filter hook input priority 0; iifname eth0 ct state new drop; }
                counter uplink {}
                chain rx { type filter hook prerouting priority -400; iifname eth0 counter name uplink; }
                chain tx { type filter hook postrouting priority 400; oifname eth0 counter name uplink; }
            }
            """
        try execute(lab.inside(router, ["nft", rules]))
        for number in 1...machines {
            try attach(
                Self.machine(number, at: site), to: router, address: "\(lan).\(10 + number)",
                gateway: "\(lan).1")
        }
    }

    func disconnect(machine number: Int, at site: Int) throws {
        try lab.ip("r\(site)", "link set \(Self.machine(number, at: site)) nomaster")
    }

    /// Drops the site's packets silently. A router that stopped responding to ARP would cause ICMP
    /// errors.
    func cutUplink(of site: Int) throws {
        let rules =
            "table ip outage { chain cut { type filter hook prerouting priority -300; drop; }; }"
        try execute(lab.inside("r\(site)", ["nft", rules]))
    }

    func restoreUplink(of site: Int) throws {
        try execute(lab.inside("r\(site)", ["nft", "delete table ip outage"]))
    }

    func flushMappings(of site: Int) throws {
        try execute(lab.inside("r\(site)", ["conntrack", "-F"]))
    }

    func changePublicAddress(of site: Int, to address: String) throws {
        for command in [
            "-4 address flush dev eth0", "address add \(address)/24 dev eth0",
            "route add default via \(Self.hubAddress)",
        ] {
            try lab.ip("r\(site)", command)
        }
    }

    /// The bytes of the IP packets that have crossed a site's uplink in both directions, with
    /// Ethernet headers. The interface's own counters would include the ARP of all routers.
    func uplinkBytes(of site: Int) throws -> Double {
        let words = try execute(lab.inside("r\(site)", ["nft", "list counter ip router uplink"]))
            .output.split(whereSeparator: \.isWhitespace)
        func value(_ key: Substring) throws -> Double {
            guard
                let number = words.drop(while: { $0 != key }).dropFirst().first.flatMap({
                    Double($0)
                })
            else { throw Failure("the uplink's counter has no \(key)") }
            return number
        }
        return try value("bytes") + 14 * value("packets")
    }

    private func addBridge(in space: String, address: String) throws {
        // Otherwise the bridge's hardware address changes when a port leaves.
        try lab.ip(space, "link add br0 up address 02:00:00:00:00:01 type bridge")
        try lab.ip(space, "address add \(address)/24 dev br0")
    }

    private func attach(_ space: String, to parent: String, address: String, gateway: String) throws
    {
        try lab.addNamespace(space)
        try lab.ip(
            parent,
            "link add \(space) up master br0 type veth peer name eth0 netns \(lab.space(space))")
        for command in [
            "link set eth0 up", "address add \(address)/24 dev eth0",
            "route add default via \(gateway)",
        ] {
            try lab.ip(space, command)
        }
    }
}
