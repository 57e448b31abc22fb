import ClusterModel
import DNS
import LinuxIO
import MeshBase
import NetAddress

/// Which chains of another program's firewall get a rule that accepts a flow.
package enum OpeningPolicy: Codable, Hashable, Sendable {
    case never
    /// Chains whose policy is to drop, as Docker's and ufw's.
    case defaultDeny
    /// Also chains with a rule that drops the whole flow.
    case anyDrop
    /// Also chains with a rule that may drop a part of the flow.
    case possibleDrop
}

/// A class of packets that must pass the host's firewalls. A field that is `nil` may have any value.
package struct Flow: Hashable, Sendable {
    var family: IPFamily?
    var input: String?
    /// `nil` for packets to this machine.
    var output: String?
    var source: IPPrefix?
    var destination: IPPrefix?
    var isReply: Bool = false
    var transport: String?
    var port: UInt16?
    var sourcePort: UInt16?
    /// The output that the packets would use without the mesh. If the firewall drops them there, the
    /// operator does not want them to pass.
    var formerOutput: String?
    /// The rule that lets the flow pass.
    var opening: Opening
    var policy: OpeningPolicy = .defaultDeny
    /// Where a drop is reported; `nil` if the caller reports it.
    var subject: FindingCode.Section?
    /// Whether hosts outside the mesh open the connections.
    var isFromLAN: Bool = false
    /// Whether this machine sends the packets.
    var isOutbound: Bool = false

    var isForwarded: Bool { output != nil && !isOutbound }

    /// The netfilter hooks at which a firewall may drop the packets.
    var hooks: [String] {
        isOutbound ? ["output"] : ["prerouting", isForwarded ? "forward" : "input"]
    }

    /// Stands for the ports that a firewall does not list.
    private static let unlistedPort: UInt16 = 49_151

    /// Connections that this machine's applications open to peers.
    static func output(to mesh: String) -> Flow {
        Flow(
            output: mesh, transport: "tcp", port: unlistedPort,
            opening: Opening(mesh, [.output([mesh])]), isOutbound: true)
    }

    /// The node's own packets to peers.
    static func output(fromUDPPort port: UInt16, on link: String) -> Flow {
        Flow(
            output: link, transport: "udp", port: unlistedPort, sourcePort: port,
            opening: Opening("udp-\(port)", [.transport(["udp"]), .sourcePort([port])]),
            isOutbound: true)
    }

    /// Everything that peers send to this machine.
    package static func input(from mesh: String, policy: OpeningPolicy) -> Flow {
        Flow(input: mesh, opening: Opening(mesh, [.input([mesh])]), policy: policy)
    }

    package static func input(toUDPPort port: UInt16) -> Flow {
        Flow(
            transport: "udp", port: port,
            opening: Opening("udp-\(port)", [.transport(["udp"]), .port([port])]), policy: .anyDrop)
    }

    /// What neighbors send to the groups of multicast DNS (RFC 6762 section 3), which no router
    /// forwards. There is one flow for each family in which the link has an address.
    static func multicastDNS(on link: NetworkInterface, mesh: String) -> [Flow] {
        prefixes("224.0.0.251 ff02::fb").compactMap { group in
            guard let subnet = link.addresses.map(\.prefix).only(group.family).first else {
                return nil
            }
            let conditions: [Condition] = [
                .destination([group]), .transport(["udp"]), .port([MulticastDNS.port]),
            ]
            // IPv6 neighbors send from link-local or other addresses.
            return Flow(
                family: group.family, input: link.name,
                source: group.family == .ipv4 ? subnet : nil, destination: group, transport: "udp",
                port: MulticastDNS.port,
                opening: Opening(Opening.multicastDNSPrefix + mesh, conditions), policy: .anyDrop)
        }
    }

    static func dnsQueries(from mesh: String, _ family: IPFamily) -> [Flow] {
        ["udp", "tcp"].map { transport in
            let conditions: [Condition] = [.input([mesh]), .transport([transport]), .port([53])]
            return Flow(
                family: family, input: mesh, transport: transport, port: 53,
                opening: Opening("names-\(transport)-\(mesh)", conditions), subject: .exit)
        }
    }

    /// Connections of peers to a network, or to the Internet if that is `nil`, and their replies.
    static func fromMesh(
        _ mesh: String, to link: String, _ network: IPPrefix?, _ family: IPFamily
    ) -> [Flow] {
        let subject: FindingCode.Section = network == nil ? .exit : .routes
        return [
            Flow(
                family: family, input: mesh, output: link, destination: network,
                opening: Opening("forwarded-\(mesh)", [.input([mesh])]), subject: subject),
            Flow(
                family: family, input: link, output: mesh, source: network, isReply: true,
                opening: Opening("answers-\(mesh)", [.output([mesh]), .reply]), subject: subject),
        ]
    }

    /// Connections that the hosts of a subnet open to peers.
    static func intoMesh(
        _ mesh: String, from link: String, _ network: IPPrefix, _ family: IPFamily
    ) -> Flow {
        Flow(
            family: family, input: link, output: mesh, source: network,
            opening: Opening("outbound-\(mesh)", [.output([mesh])]), subject: .routes,
            isFromLAN: true)
    }

    /// Connections that hosts behind this machine open to the Internet, and their replies.
    static func toExit(
        _ mesh: String, from link: String, insteadOf uplink: String, _ family: IPFamily
    ) -> [Flow] {
        [
            Flow(
                family: family, input: link, output: mesh, formerOutput: uplink,
                opening: Opening("outbound-\(mesh)", [.input([link]), .output([mesh])]),
                subject: .exit, isFromLAN: true),
            Flow(
                family: family, input: mesh, output: link, isReply: true,
                opening: Opening("answers-\(mesh)", [.input([mesh]), .reply]), subject: .exit),
        ]
    }

    /// The traffic of this machine's pods: with each other, the mesh, other networks, and the API and
    /// DNS servers on this machine.
    static func pods(
        _ network: IPPrefix, bridge: String, mesh: String, links: [String], policy: OpeningPolicy
    ) -> [Flow] {
        func flow(_ input: String, _ output: String?, _ conditions: Condition...) -> Flow {
            Flow(
                family: network.family, input: input, output: output,
                source: input == bridge ? network : nil,
                destination: output == bridge ? network : nil,
                isReply: conditions.contains(.reply), opening: Opening("pods-\(mesh)", conditions),
                policy: policy, subject: .pods)
        }
        var flows = ([mesh, bridge] + links).map { flow(bridge, $0, .input([bridge])) }
        flows.append(flow(mesh, bridge, .input([mesh]), .output([bridge])))
        flows += links.map { flow($0, bridge, .output([bridge]), .reply) }
        for (transport, port) in [("tcp", UInt16(K3sPlan.apiPort)), ("udp", 53), ("tcp", 53)] {
            var local = flow(bridge, nil, .input([bridge]), .transport([transport]), .port([port]))
            (local.transport, local.port) = (transport, port)
            flows.append(local)
        }
        return flows
    }
}
