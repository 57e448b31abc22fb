import HostNetwork
import LinuxIO
import MeshNode
import NetAddress
import Prerequisites
import Testing

@Suite("Closed NodePorts (needs root)", .needsRoot, .needs("nft"), .needs("python3"))
struct NodePortTests {
    /// A cluster machine in new namespaces, with a host behind each of its interfaces. Its NodePorts
    /// lead to a pod. Nothing listens, so a connection that passes is refused.
    private static let machine: String = """
        set -e
        mount -t tmpfs none /run
        echo 1 > /proc/sys/net/ipv4/ip_forward
        host() {
            ip netns add $1
            ip link add $2 type veth peer name up0 netns $1
            ip addr add $3 dev $2 && ip link set $2 up
            ip -n $1 addr add $4 dev up0 && ip -n $1 link set up0 up
            ip -n $1 route add default via ${3%/*}
        }
        host lan eth0 192.168.1.20/24 192.168.1.5/24
        ip -n lan addr add 192.168.1.40/24 dev up0
        host other eth1 192.168.7.1/24 192.168.7.9/24
        host member evpn 10.1.0.7/16 10.1.0.9/16
        host pod cni0 10.42.0.1/24 10.42.0.5/24
        nft 'table ip proxy {
            chain services { type nat hook prerouting priority -100;
                fib daddr type local th dport 30000-30100 meta l4proto { tcp, udp } dnat to 10.42.0.5; }
            chain pods { type nat hook postrouting priority 100; iifname cni0 masquerade; }
        }'
        probe() {
            ip netns exec $1 python3 -c '
        import socket, sys
        kind, source, port, target, service = sys.argv[1:]
        s = socket.socket(type=socket.SOCK_STREAM if kind == "tcp" else socket.SOCK_DGRAM)
        s.settimeout(2)
        s.bind((source, int(port)))
        try: s.connect((target, int(service))); s.send(b"x"); s.recv(1)
        except ConnectionRefusedError: print("passed")
        except socket.timeout: print("dropped")
        ' $2 $3 $4 $5 $6
        }
        """

    @Test("Only the mesh, pods and trusted hosts reach them, and other traffic is unaffected")
    func packets() throws {
        let host = try HostState(
            links: """
                eth0 - 192.168.1.20/24
                eth1 - 192.168.7.1/24
                cni0 bridge 10.42.0.1/24
                evpn tun
                """, routes: "")
        var intent = try HostIntent.node { $0.pods = [try prefix("10.42.0.0/24")] }
        var ingress = IngressIntent(ranges: intent.addresses.map(\.prefix))
        (ingress.hasKubernetes, ingress.trusted) = (true, [try prefix("192.168.1.40")])
        (ingress.tcpNodePorts, ingress.udpNodePorts) = ([30_080], [30_053])
        intent.ingress = ingress
        let table = try #require(
            DesiredState(intent, on: host).tables.first { $0.name.family == .inet })
        let probes: [(arguments: String, result: String)] = [
            ("lan tcp 192.168.1.5 0 192.168.1.20 30080", "dropped"),
            ("lan udp 192.168.1.5 0 192.168.1.20 30053", "dropped"),
            ("lan tcp 192.168.1.5 0 192.168.7.1 30080", "dropped"),
            ("member tcp 10.1.0.9 0 192.168.1.20 30080", "dropped"),
            ("member tcp 10.1.0.9 0 10.1.0.7 30080", "passed"),
            ("member udp 10.1.0.9 0 10.1.0.7 30053", "passed"),
            ("lan tcp 192.168.1.40 0 192.168.1.20 30080", "passed"),
            ("lan tcp 192.168.1.5 0 192.168.1.20 30053", "passed"),
            ("lan tcp 192.168.1.5 0 192.168.7.9 30080", "passed"),
            ("pod tcp 10.42.0.5 0 192.168.1.20 30080", "passed"),
            ("pod tcp 10.42.0.5 30080 192.168.1.5 80", "passed"),
        ]
        let lines: [String] =
            [Self.machine, "nft -f - <<'END'", table.script, "END"]
            + probes.map { "echo \($0.arguments) $(probe \($0.arguments))" }
        let output = ChildCommand.output(
            of: ["unshare", "--net", "--mount", "sh", "-c", lines.joined(separator: "\n")],
            limit: 1 << 16)
        let expected: [String] = probes.map { "\($0.arguments) \($0.result)" }
        #expect(output?.split(separator: "\n").map(String.init) == expected)
    }
}
