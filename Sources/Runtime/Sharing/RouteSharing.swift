import LinuxIO
import MeshNode
import NetAddress

/// Makes this machine a router between the mesh and the networks that it offers, and takes that back.
///
///     networks -> the devices that lead there
///          |
///     forwarding on these devices and on the mesh's       KernelSettings
///          |
///     masquerading, and no other network for members      RouteRuleset
///          |
///     chains of others that drop by default               MachineFirewall
///
/// Every call runs programs and blocks.
package struct RouteSharing: Sendable {
    private let interface: String
    private let networks: [IPPrefix]
    private let isExit: Bool
    private let masquerades: Bool
    private let stateDirectory: String?
    private let tell: @Sendable (String) -> Void

    /// - Parameters:
    ///   - interface: the mesh's.
    ///   - isExit: whether members reach the Internet through this machine.
    ///   - tell: one sentence for the log, about what was changed.
    package init(
        interface: String, networks: [IPPrefix], isExit: Bool = false, masquerades: Bool,
        stateDirectory: String? = nil, tell: @escaping @Sendable (String) -> Void
    ) {
        self.interface = interface
        self.networks = networks
        self.isExit = isExit
        self.masquerades = masquerades
        self.stateDirectory = stateDirectory
        self.tell = tell
    }

    /// What keeps hosts on an offered network from being reached.
    package struct Problem: Hashable, Sendable {
        package let text: String
        package let fix: String
    }

    private var settings: KernelSettings {
        KernelSettings(record: PersistentDevice.runPath("routes.\(interface)"))
    }

    /// Sets everything up that is missing.
    ///
    /// - Returns: what is still missing then.
    package func apply() -> [Problem] {
        guard let netlink = try? Netlink(), let routes = try? netlink.routes() else { return [] }
        let mesh = netlink.index(of: interface)
        var problems: [Problem] = []
        let defaults =
            isExit
            ? routes.filter { $0.destination.length == 0 && $0.interface != mesh }
                .map(\.destination) : []
        if isExit, defaults.isEmpty {
            problems.append(
                Problem(
                    text: "this machine is an exit node and has no default route",
                    fix: "give it one, or leave --offer-exit out"))
        }
        let networks = networks + Set(defaults).sorted()
        var devices: Set<String> = []
        for network in networks {
            let route = routes.filter {
                $0.destination.length <= network.length
                    && $0.destination.contains(network.address) && $0.interface != mesh
            }.max { $0.destination.length < $1.destination.length }
            if let name = route.flatMap({ netlink.name(of: $0.interface) }) {
                if network.address.isIPv4 { devices.insert(name) }
            } else {
                problems.append(
                    Problem(
                        text: "this machine offers \(network) and has no route there",
                        fix: "give it an address on that network, or a route"))
            }
        }
        for isIPv4 in [true, false] where networks.contains(where: { $0.address.isIPv4 == isIPv4 })
        {
            problems += isIPv4 ? forwardIPv4(devices) : forwardIPv6()
            problems += filter(networks, ipv4: isIPv4)
        }
        return problems + openFirewall()
    }

    /// Takes back what ``apply()`` did, in this run or in one that ended without that.
    package func restore() {
        let passing: [FirewallOpening] = [
            .forwarded(interface), .answers(interface), .outbound(interface),
        ]
        for opening in passing + exitOpenings {
            MachineFirewall(for: opening).restore()
        }
        if hasTables {
            let ruleset = RouteRuleset(interface: interface, networks: [], masquerades: false)
            for isIPv4 in [true, false] { _ = load(ruleset.script(ipv4: isIPv4)) }
        }
        // By then another program may have made the whole machine a router, such as Docker.
        let isRouter = KernelSettings.value(of: Self.forwardsIPv4) == "1"
        settings.restore { isRouter && $0.name.hasPrefix("net/ipv4/") }
    }

    // MARK: - Forwarding

    private static let forwardsIPv4 = "net/ipv4/conf/all/forwarding"
    private static let forwardsIPv6 = "net/ipv6/conf/all/forwarding"

    private func forwarding(of device: String) -> String { "net/ipv4/conf/\(device)/forwarding" }

    /// A packet is forwarded if the device by which it comes allows it, so the machine's other networks
    /// stay apart.
    private func forwardIPv4(_ devices: Set<String>) -> [Problem] {
        set(([interface] + devices.sorted()).map { (forwarding(of: $0), "1") })
    }

    /// Only the whole machine forwards IPv6. Whoever does that listens to routers only when told to
    /// (`accept_ra` 2), and would lose its own default route.
    private func forwardIPv6() -> [Problem] {
        guard KernelSettings.value(of: Self.forwardsIPv6) != "1" else { return [] }
        let listeners = SystemFile.names(in: "/proc/sys/net/ipv6/conf").sorted()
            .map { "net/ipv6/conf/\($0)/accept_ra" }
            .filter { KernelSettings.value(of: $0) == "1" }
        return set(listeners.map { ($0, "2") } + [(Self.forwardsIPv6, "1")])
    }

    private func set(_ wanted: [(name: String, value: String)]) -> [Problem] {
        for (name, value) in wanted {
            do throws(SystemCallError) {
                try settings.set(name, to: value)
            } catch {
                let command = "sysctl -w \(name.replacing("/", with: "."))=\(value)"
                return [
                    Problem(
                        text: "this machine does not forward between the mesh and its networks: "
                            + "\(error)", fix: "say `\(command)` where that is allowed")
                ]
            }
        }
        return []
    }

    // MARK: - The packet filter

    private func filter(_ networks: [IPPrefix], ipv4: Bool) -> [Problem] {
        let ruleset = RouteRuleset(
            interface: interface, networks: networks,
            pods: LocalPods.ownNetworks(stateDirectory: stateDirectory), masquerades: masquerades)
        guard let reason = load(ruleset.script(ipv4: ipv4)) else { return [] }
        guard masquerades else {
            return [
                Problem(
                    text: "members may reach every network of this machine, since \(reason)",
                    fix: "install nftables")
            ]
        }
        return [
            Problem(
                text: "hosts on the offered networks cannot answer members, since \(reason)",
                fix:
                    "install nftables, or route the mesh's addresses to this machine there and say "
                    + "`edgevpn-swift up --route-masquerade off`")
        ]
    }

    private var firewalls: [MachineFirewall] {
        var openings = [FirewallOpening.forwarded(interface)]
        openings.append(masquerades ? .answers(interface) : .outbound(interface))
        // Who gets out through this machine asks it for names, too.
        if isExit { openings += exitOpenings }
        return openings.map { MachineFirewall(for: $0) }
    }

    private var exitOpenings: [FirewallOpening] {
        ["udp", "tcp"].map { .names(interface, over: $0) }
    }

    /// Docker and ufw have the kernel drop what no rule forwards.
    private func openFirewall() -> [Problem] {
        do throws(FirewallProblem) {
            for firewall in firewalls {
                for command in try firewall.open() { tell("opened the firewall: \(command)") }
            }
            return []
        } catch {
            return [
                Problem(
                    text: "this machine's firewall does not forward between the mesh and its "
                        + "networks: \(error)",
                    fix: "accept what comes and goes by \(interface) in its chain `forward`")
            ]
        }
    }

    /// - Returns: why it was not loaded.
    private func load(_ script: String) -> String? {
        guard let program = ChildProgram.find("nft") else { return "nft is missing" }
        let code = try? ChildProgram.run([program, "-f", "-"], input: script)
        return code == 0 ? nil : "nft refuses its rules"
    }

    private var hasTables: Bool {
        let name = RouteRuleset(interface: interface, networks: [], masquerades: false).tableName
        return ChildProgram.find("nft").flatMap {
            ChildProgram.output(of: [$0, "list", "tables"], limit: 1 << 20)
        }?.contains(" \(name)\n") ?? false
    }
}
