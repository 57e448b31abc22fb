import Foundation

/// The homes of one mesh on an ``Internet``. Its token and its nodes have default settings.
final class Homes {
    enum Router {
        case ordinary
        case randomPorts
        /// Masquerades, and accepts the packets that are addressed to itself.
        case plainMasquerade
    }

    let lab: Lab
    private let binary: String
    private let internet: Internet
    private var networks: [String: String] = [:]
    private var nodes: [String: Int32] = [:]
    private var starts: Int = 0

    var token: String { "\(lab.directory)/token" }
    var adminKey: String { "\(lab.directory)/admin.key" }

    init(_ lab: Lab, binary: String, on internet: Internet) throws {
        self.lab = lab
        self.binary = binary
        self.internet = internet
        let made = try execute([binary, "token", "new", "--no-bootstrap", "--admin-key", adminKey])
        try save(secretIn: made.output, to: token)
    }

    /// Saves the token or invitation in a command's output.
    func save(secretIn output: String, to path: String) throws {
        guard let secret = output.split(separator: "\n").first(where: { $0.hasPrefix("evpn1") })
        else { throw Failure("the command printed no token") }
        try lab.write("\(secret)\n", to: path)
    }

    // MARK: - Networks

    /// Adds a router called `home`, and its machines, which are `home1`, `home2` and so on.
    func add(_ home: String, _ router: Router = .ordinary, machines: Int) throws {
        let network = internet.newNetwork()
        networks[home] = network
        let (space, device) = (lab.space(home), Self.coreDevice(of: network))
        try lab.addNamespace(home)
        var script = """
            ip -n \(internet.core) link add \(device) up type veth peer name wan netns \(space)
            ip -n \(internet.core) address add \(network).1/24 dev \(device)
            ip -n \(space) link set wan up
            ip -n \(space) link add lan up type bridge mcast_snooping 0
            ip -n \(space) address add 192.168.1.1/24 dev lan
            ip netns exec \(space) sysctl -q net.ipv4.ip_forward=1
            ip netns exec \(space) nft '\(Self.rules(of: router))'

            """
        for number in 1...machines {
            try lab.addNamespace("\(home)\(number)")
            let machine = lab.space("\(home)\(number)")
            script += """
                ip -n \(space) link add port\(number) up master lan type veth peer name eth0 netns \(machine)
                ip -n \(machine) link set eth0 up
                ip -n \(machine) address add 192.168.1.\(10 * networks.count + number)/24 dev eth0
                ip -n \(machine) route add default via 192.168.1.1

                """
        }
        try execute(["sh", "-ec", script])
        try setPublicAddress(of: home, last: 2)
    }

    private static func coreDevice(of network: String) -> String { "w\(network)" }

    private static func rules(of router: Router) -> String {
        """
        table ip home {
            counter dht {}
            chain out { type nat hook postrouting priority 100; oifname wan masquerade \
        \(router == .randomPorts ? "fully-random" : ""); }
            chain own { type filter hook input priority 0; iifname wan ct state new \
        \(router == .plainMasquerade ? "accept" : "drop"); }
            chain rx { type filter hook prerouting priority -400; ip saddr \(Internet.dhtNetwork) counter name dht; }
            chain tx { type filter hook postrouting priority 400; ip daddr \(Internet.dhtNetwork) counter name dht; }
        }
        """
    }

    func setPublicAddress(of home: String, last: Int) throws {
        let network = networks[home] ?? ""
        let script = """
            ip -4 address flush dev wan
            ip address add \(network).\(last)/24 dev wan
            ip route add default via \(network).1
            """
        try execute(lab.inside(home, ["sh", "-ec", script]))
    }

    func setUplink(of home: String, isUp: Bool) throws {
        let rules =
            isUp
            ? "delete table ip outage"
            : "table ip outage { chain cut { type filter hook prerouting priority -300; drop; }; }"
        try execute(lab.inside(home, ["nft", rules]))
    }

    /// The IP packets that a home has exchanged with the DHT, in bytes.
    func dhtBytes(of home: String) throws -> Double {
        let words = try execute(lab.inside(home, ["nft", "list counter ip home dht"])).output
            .split(whereSeparator: \.isWhitespace)
        guard
            let bytes = words.drop(while: { $0 != "bytes" }).dropFirst().first.flatMap({
                Double($0)
            })
        else { throw Failure("the counter of \(home) has no bytes") }
        return bytes
    }

    // MARK: - Nodes

    /// Returns the command line that runs our binary on a machine.
    func command(on machine: String, _ arguments: [String]) -> [String] {
        let script = #"mount --bind "$0" /etc/hosts && exec "$@""#
        let home = "\(lab.directory)/\(machine)-home"
        return lab.inside(
            machine,
            [
                "sh", "-c", script, internet.hostsFile, "env", "HOME=\(home)",
                "XDG_CONFIG_HOME=\(home)", binary,
            ]
                + arguments)
    }

    func start(_ machines: String..., token: String? = nil, options: [String] = []) throws {
        for machine in machines {
            starts += 1
            let arguments = [
                "up", "--token-file", token ?? self.token, "--hostname", machine, "--state-dir",
                "\(lab.directory)/\(machine)", "--api", lab.api(machine), "--dns-integration",
                "off",
            ]
            nodes[machine] = try lab.start(
                command(on: machine, arguments + options), log: "\(machine)-\(starts)")
        }
    }

    func cutPower() {
        for process in nodes.values { kill(process, SIGKILL) }
    }

    /// Runs a command that needs the admin key on a machine.
    @discardableResult
    func administer(on machine: String, _ arguments: [String]) throws -> String {
        try execute(
            [binary] + arguments + ["--admin-key", adminKey, "--api", lab.api(machine)]
        ).output
    }

    /// Returns the seconds until each machine of `near` has pinged each of `far`, or `nil` after
    /// `limit` seconds.
    func timeUntil(_ near: [String], reach far: [String], limit: Int) throws -> Double? {
        let start = Date()
        for target in far {
            for source in near {
                while try !pings(target, from: source) {
                    guard -start.timeIntervalSinceNow < Double(limit) else { return nil }
                }
            }
        }
        return -start.timeIntervalSinceNow
    }

    private func pings(_ target: String, from source: String) throws -> Bool {
        guard let address = try lab.memberStatus(binary: binary, target)?.node.ipv4 else {
            try pause(seconds: 0.5)
            return false
        }
        let words = ["ping", "-n", "-c", "1", "-i", "0.25", "-w", "3", address]
        guard try execute(lab.inside(source, words), mayFail: true).status != 0 else { return true }
        // Without a route, ping fails at once.
        try pause(seconds: 0.25)
        return false
    }
}
