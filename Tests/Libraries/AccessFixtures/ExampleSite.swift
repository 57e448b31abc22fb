import AccessPolicy
import MeshBase
import NetAddress

/// The policy and the table of flows that the evaluator, the packet threads and a lab with real
/// tunnels are all checked against.
///
///     laptop ---+--- alpha ---+--- plc, in the network `plant`
///     sensor ---+             +--- world, on the Internet
///     beta   ---+             +--- phone, a guest
package enum ExampleSite {
    package enum Host: String, CaseIterable, Sendable {
        case laptop, alpha, beta, sensor, phone, plc, world

        package static let machines: [Host] = [.laptop, .alpha, .beta, .sensor]

        package var id: NodeID {
            NodeID(Bytes32(word0: UInt64(number), word1: 0, word2: 0, word3: 0))
        }

        /// IPv4, then IPv6.
        package var addresses: [IPAddress] {
            switch self {
            case .plc: ExampleSite.addresses("192.168.7.5", "fd77::5")
            case .world: ExampleSite.addresses("198.51.100.7", "2001:db8:7::7")
            default: ExampleSite.addresses("10.1.0.\(number)", "fd00::\(number)")
            }
        }

        /// The machine that filters this host's packets.
        package var node: Host { Self.machines.contains(self) ? self : .alpha }

        private var number: Int { 1 + (Self.allCases.firstIndex(of: self) ?? 0) }
    }

    package struct Flow: Sendable, CustomStringConvertible {
        package let from: Host
        package let to: Host
        package let service: AccessService
        package let isAllowed: Bool

        package var description: String { "\(from) to \(to), \(service)" }
    }

    package static let plant = prefixes("192.168.7.0/24", "fd77::/64")

    package static let policy = ResolvedPolicy(
        groups: [
            "admins": [Host.laptop.id], "nodes": [Host.alpha.id, Host.beta.id], "sensors": [],
        ],
        networks: ["plant": PolicyNetwork(ranges: plant, via: [.group("nodes")])],
        guests: [Host.phone.id.bytes: PolicyGuest(groups: ["phones"], via: [.group("nodes")])],
        rules: [
            rule(.group("admins"), [.group("nodes"), .network("plant")], "tcp/22 udp/5000 ping"),
            rule(.group("sensors"), [.group("nodes")], "tcp/8883"),
            rule(.group("admins"), [.internet], "tcp/443 udp/5000-5001"),
            rule(.group("phones"), [.machine(Host.beta.id)], "tcp/443 udp/5001"),
            rule(.group("nodes"), [.group("phones")], "udp/5000 ping"),
            rule(.network("plant"), [.group("admins")], "udp/5001"),
            rule(.everyone, [.group("sensors")], "ping"),
        ], servers: [.group("nodes")], exits: [.machine(Host.alpha.id)])

    package static let services = "tcp/22 tcp/443 tcp/8883 udp/5000 udp/5001 ping"

    /// The allowed services. Every other pair and service is denied.
    private static let allowed: [Host: [Host: String]] = [
        .laptop: [
            .alpha: "tcp/22 udp/5000 ping", .beta: "tcp/22 udp/5000 ping", .sensor: "ping",
            .plc: "tcp/22 udp/5000 ping", .world: "tcp/443 udp/5000 udp/5001",
        ],
        .alpha: [.beta: services, .sensor: "ping", .phone: "udp/5000 ping"],
        .beta: [.alpha: services, .sensor: "ping", .phone: "udp/5000 ping"],
        .sensor: [.alpha: "tcp/8883", .beta: "tcp/8883"],
        .phone: [.beta: "tcp/443 udp/5001", .sensor: "ping"],
        .plc: [.laptop: "udp/5001"],
    ]

    /// Every flow that crosses a tunnel.
    package static let flows: [Flow] = Host.allCases.flatMap { from in
        Host.allCases.flatMap { to -> [Flow] in
            guard from != to, from.node != to.node || from == .phone || to == .phone else {
                return []
            }
            let permitted = parse(allowed[from]?[to] ?? "")
            return parse(services).map {
                Flow(from: from, to: to, service: $0, isAllowed: permitted.contains($0))
            }
        }
    }

    /// Returns the view of a machine that uses alpha as its router and exit node.
    package static func directory(of local: Host) -> AccessDirectory {
        let machine = { (host: Host) in
            AccessDirectory.Machine(
                id: host.id, invitedGroups: host == .sensor ? ["sensors"] : [],
                addresses: host.addresses, subnets: host == .alpha ? plant : [],
                exitPrefixes: host == .alpha ? prefixes("0.0.0.0/0", "::/0") : [])
        }
        let phone = AccessDirectory.Guest(
            key: Host.phone.id.bytes, addresses: Host.phone.addresses, server: Host.alpha.id)
        return AccessDirectory(
            local: machine(local), peers: Host.machines.filter { $0 != local }.map(machine),
            guests: [phone], reserved: prefixes("10.1.0.0/16", "fd00::/64", "203.0.113.0/24"))
    }

    package static func filter(
        on local: Host, _ policy: ResolvedPolicy = policy,
        change: (inout AccessDirectory) -> Void = { _ in }
    ) -> PacketFilter {
        var directory = directory(of: local)
        change(&directory)
        return PacketFilter(AccessEvaluator(policy), directory: directory)
    }

    package static func rule(
        _ from: AccessSelector, _ to: [AccessSelector], _ services: String
    ) -> AccessRule {
        AccessRule(from: [from], to: to, allow: parse(services))
    }

    package static func prefixes(_ texts: String...) -> [IPPrefix] {
        texts.compactMap(IPPrefix.init)
    }

    package static func addresses(_ texts: String...) -> [IPAddress] {
        texts.compactMap(IPAddress.init)
    }

    private static func parse(_ services: String) -> [AccessService] {
        services.split(separator: " ").compactMap { AccessService(String($0)) }
    }
}
