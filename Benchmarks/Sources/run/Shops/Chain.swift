import Foundation

/// Sites with the same LAN addresses, each behind a NAT. Site 0 has the laptop.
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

    func addSite(_ site: Int, machines: Int) throws {
        let router = "r\(site)"
        try attach(router, to: "hub", address: "45.32.0.\(10 + site)", gateway: Self.hubAddress)
        try addBridge(in: router, address: "192.168.1.1")
        try execute(lab.inside(router, ["sysctl", "-q", "net.ipv4.ip_forward=1"]))
        let rules = """
            table ip router {
                chain out { type nat hook postrouting priority 100; oifname eth0 masquerade; }
                chain in { type filter hook input priority 0; iifname eth0 ct state new drop; }
            }
            """
        try execute(lab.inside(router, ["nft", rules]))
        for number in 1...machines {
            try attach(
                Self.machine(number, at: site), to: router, address: "192.168.1.\(10 + number)",
                gateway: "192.168.1.1")
        }
    }

    func disconnect(machine number: Int, at site: Int) throws {
        try lab.ip("r\(site)", "link set \(Self.machine(number, at: site)) nomaster")
    }

    func cutUplink(of site: Int) throws { try lab.ip("hub", "link set r\(site) nomaster") }

    /// The bytes that have crossed a site's uplink in both directions, with Ethernet headers.
    func uplinkBytes(of site: Int) throws -> Double {
        let files = ["rx", "tx"].map { "/sys/class/net/eth0/statistics/\($0)_bytes" }
        return try execute(lab.inside("r\(site)", ["cat"] + files)).output.split(separator: "\n")
            .compactMap { Double($0) }.reduce(0, +)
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
