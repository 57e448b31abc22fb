import HostNetwork
import LinuxIO
import MeshBase
import NetAddress
import Testing

func prefix(_ text: String) throws -> IPPrefix { try #require(IPPrefix(text)) }

func address(_ text: String) throws -> InterfaceAddress {
    let parts = text.split(separator: "/").map(String.init)
    let length = try #require(parts.last.flatMap { Int($0) })
    return try #require(IPAddress(parts[0]).flatMap { InterfaceAddress($0, prefixLength: length) })
}

extension HostState {
    /// A machine at home, with a second network card and Docker installed but stopped.
    static func home(routes extra: String = "") throws -> HostState {
        try HostState(
            links: """
                eth0 - 192.168.1.20/24 2001:db8:aa:1::20/64
                eth1 - 192.168.7.1/24
                docker0 bridge 172.17.0.1/16
                wg0 wireguard
                evpn tun
                """,
            routes: """
                0.0.0.0/0 via 192.168.1.1 dev eth0 proto dhcp
                ::/0 via fe80::1 dev eth0 proto ra
                fe80::/64 dev eth0 proto kernel
                fe80::/64 dev evpn proto kernel
                \(extra)
                """)
    }

    /// - Parameters:
    ///   - links: lines of `NAME KIND ADDRESS...`. Each address brings its route.
    ///   - routes: lines as `ip route` prints them.
    init(links: String, routes: String) throws {
        self.init()
        for (offset, line) in links.split(separator: "\n").enumerated() {
            let words = line.split(separator: " ").map(String.init)
            var link = NetworkInterface(index: UInt32(offset + 2), name: words[0])
            link.kind = words[1] == "-" ? "" : words[1]
            self.links.append(link)
            for text in words.dropFirst(2) { apply(.addAddress(try address(text), link.index)) }
            sysctls["net/ipv4/conf/\(link.name)/forwarding"] = "0"
            sysctls["net/ipv6/conf/\(link.name)/accept_ra"] = "1"
        }
        for name in ["ipv4/conf/all/forwarding", "ipv6/conf/all/forwarding"] {
            sysctls["net/\(name)"] = "0"
        }
        sysctls["net/ipv4/conf/all/src_valid_mark"] = "0"
        for name in ["ipv4/tcp_fwmark_accept", "ipv4/fwmark_reflect", "ipv6/fwmark_reflect"] {
            sysctls["net/\(name)"] = "0"
        }
        sysctls["net/ipv6/conf/evpn/disable_ipv6"] = "0"
        firewall = HostFirewall()
        for line in routes.split(separator: "\n") {
            let words = line.split(separator: " ").map(String.init)
            let value = { (key: String) in words.firstIndex(of: key).map { words[$0 + 1] } }
            let link = try #require(self.links.first { $0.name == value("dev") })
            let origins: [String?: KernelRoute.Origin] = [
                "dhcp": .dhcp, "ra": .routerAdvertisement, "kernel": .kernel,
            ]
            self.routes.append(
                KernelRoute(
                    try prefix(words[0]),
                    hops: [
                        .init(interface: link.index, gateway: value("via").flatMap(IPAddress.init))
                    ],
                    table: value("table").flatMap { UInt32($0) } ?? KernelRoute.mainTable,
                    origin: origins[value("proto")] ?? KernelRoute.Origin(number: 3)))
        }
    }

    /// Does what `sysctl -w net.ipv4.ip_forward=1` does.
    mutating func enableIPv4Forwarding() {
        for name in sysctls.keys where name.hasPrefix("net/ipv4/") && name.hasSuffix("/forwarding")
        {
            sysctls[name] = "1"
        }
    }

    /// The interfaces on which IPv4 forwarding is on.
    var forwarding: [String] {
        links.map(\.name).filter { sysctls["net/ipv4/conf/\($0)/forwarding"] == "1" }
    }

    var forwardsIPv6: Bool { sysctls["net/ipv6/conf/all/forwarding"] == "1" }

    /// Applies changes until none are left, and returns them in order.
    ///
    /// - Parameter failure: decides which changes the kernel rejects.
    @discardableResult
    mutating func converge(
        to intent: HostIntent, failing failure: (HostChange) -> ChangeFailure? = { _ in nil }
    ) throws -> (changes: [HostChange], status: HostStatus) {
        var done: [HostChange] = []
        var failures: [HostChange: ChangeFailure] = [:]
        for _ in 0..<10 {
            let desired = DesiredState(intent, on: self)
            let changes = desired.changes(
                from: self, skipping: Set(failures.keys).union(done.commands))
            if changes.isEmpty { return (done, desired.status(of: self, failures: failures)) }
            for change in changes {
                failures[change] = failure(change) ?? rejection(of: change)
                guard failures[change] == nil else { continue }
                apply(change)
                done.append(change)
            }
        }
        Issue.record("the host does not converge: \(done.suffix(5))")
        throw CancellationError()
    }

    /// The rules of a chain of ours, without their comments.
    func rules(_ chain: String, _ family: String = "ip", for intent: HostIntent) -> [String] {
        DesiredState(intent, on: self).tables.filter { "\($0.name.family)" == family }.flatMap(
            \.chains
        )
        .filter { $0.name == chain }.flatMap(\.rules).map(\.text)
    }

    private func rejection(of change: HostChange) -> ChangeFailure? {
        let needed: [KernelFeature] =
            switch change {
            case .loadTables(let tables): tables.flatMap(\.features)
            case .addRule(let rule): [.policyRouting(rule.isIPv4 ? .ipv4 : .ipv6)]
            default: []
            }
        return missingFeatures.isDisjoint(with: needed) ? nil : .other("Operation not supported")
    }

    private mutating func apply(_ change: HostChange) {
        switch change {
        case .bringUp(let index): edit(index) { $0.isUp = true }
        case .addAddress(let address, let index):
            edit(index) { $0.addresses.append(address) }
            routes.append(
                KernelRoute(address.prefix, hops: [.init(interface: index)], origin: .kernel))
        case .removeAddress(let address, let index):
            edit(index) { $0.addresses.removeAll { $0 == address } }
        case .addRoute(let route): routes.append(route)
        case .removeRoute(let route): routes.removeAll { $0 == route }
        case .addRule(let rule): rules = (rules + [rule]).sorted { $0.priority < $1.priority }
        case .removeRule(let rule): rules.removeAll { $0 == rule }
        case .loadTables(let loaded): for table in loaded { tables[table.name] = table.outline }
        case .deleteTable(let name): tables[name] = nil
        case .setSysctl(let sysctl):
            journal.sysctls.removeAll { $0.name == sysctl.name }
            journal.sysctls.append(
                .init(
                    name: sysctl.name, original: sysctls[sysctl.name] ?? "", applied: sysctl.value))
            sysctls[sysctl.name] = sysctl.value
        case .restoreSysctl(let name, let value):
            if let value { sysctls[name] = value }
            journal.sysctls.removeAll { $0.name == name }
        case .claim(let name): journal.claims.insert(name)
        case .release(let name): journal.claims.remove(name)
        // Tests read these commands instead of running them.
        case .open, .close: break
        }
    }

    private mutating func edit(_ index: UInt32, _ change: (inout NetworkInterface) -> Void) {
        for position in links.indices where links[position].index == index {
            change(&links[position])
        }
    }
}

extension [HostChange] {
    fileprivate var commands: [HostChange] {
        filter { [$0].commandLines != [] }
    }

    /// The commands that change other programs' firewalls.
    var commandLines: [String] {
        compactMap {
            switch $0 {
            case .open(let words), .close(let words): words.joined(separator: " ")
            default: nil
            }
        }
    }
}

extension Diagnostic {
    var isProblem: Bool { level >= .problem }
    var fix: String { remedy.text }
}

extension HostIntent {
    /// A running node with the interface `evpn`.
    static func node(
        routes: [String] = [], _ configure: (inout ForwardingIntent) throws -> Void = { _ in }
    ) throws -> HostIntent {
        var forwarding = ForwardingIntent()
        forwarding.subnets = try routes.map { try prefix($0) }.map {
            PrefixMapping(lan: $0, advertised: $0)
        }
        try configure(&forwarding)
        var intent = HostIntent(interface: "evpn")
        intent.isRunning = true
        intent.addresses = [try address("10.1.0.7/16"), try address("fd01::7/48")]
        intent.forwarding = forwarding
        return intent
    }

    static let stopped: HostIntent = HostIntent(interface: "evpn")
}
