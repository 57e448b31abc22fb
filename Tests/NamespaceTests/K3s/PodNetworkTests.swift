// A pod network over the mesh, set up as flannel does: either a VXLAN interface on top of the mesh
// interface, or plain routes to each machine's pods.
//
//     anna --- switch --- bert          pods 10.42.1.0/24, 10.42.2.0/24, 10.42.3.0/24
//                |                      over flannel.1 over edgevpn0 over the switch
//               rosa

import Foundation
import Testing

extension MeshTests {
    @Suite("Pod networks over the mesh") struct PodNetworkTests {
        /// The pod network also reaches every member, but must never be used as a path.
        @Test("Partitioned nodes use a relay and never the pod network")
        func partitionUsesRelayNotPodNetwork() async throws {
            try await withMesh { mesh in
                var machines: [MeshMachine] = []
                for name in ["anna", "bert", "rosa"] {
                    machines.append(try await mesh.machine(name))
                }
                let hub = try await mesh.lab.lan("lan0", machines.map(\.host))
                for (index, machine) in machines.enumerated() {
                    try await machine.host.ip("addr add 192.168.60.\(index + 1)/24 dev lan0")
                    _ = try await machine.up()
                }
                for machine in machines {
                    for other in machines where other.name != machine.name {
                        try await machine.waitForPeer(other, "alive")
                    }
                }
                var addresses: [String] = []
                for machine in machines {
                    addresses.append(try #require(try await machine.status().node.ipv4))
                }
                for index in machines.indices {
                    try await addPods(to: machines[index].host, index, addresses)
                }
                // Isolate anna from bert on the switch. They can still reach each other over the
                // pod network.
                for port in ["port0", "port1"] {
                    try await hub.run(["bridge", "link", "set", "dev", port, "isolated", "on"])
                }
                let anna = machines[0]
                try await eventually("anna reaches bert through rosa") {
                    let bert = try await anna.status().peers.first { $0.hostname == "bert" }
                    let endpoint = bert?.endpoint ?? ""
                    #expect(!endpoint.hasPrefix("10."), "the mesh runs through itself")
                    return bert?.path == "relay"
                }
                try await anna.reaches(machines[1])
                let known = try await anna.status().peers.flatMap { $0.candidates ?? [] }
                #expect(!known.contains { $0.hasPrefix("10.") }, "\(known)")
            }
        }

        @Test("The pod network's interfaces and routes survive node restarts")
        func podNetworkSurvivesNodeRestart() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.machine("anna")
                let host = machine.host
                let first = try await machine.up(["--shards", "1"])
                let address = try #require(try await machine.status().node.ipv4)
                try await host.ip("link add flannel.1 type vxlan id 1 dev edgevpn0 dstport 8472")
                try await host.ip("link set flannel.1 up")
                try await host.ip("route add 172.31.0.0/16 dev edgevpn0")
                let before = try await links(of: host)

                first.send(SIGTERM)
                #expect(try await first.end(within: waitLimit) == 0)
                let between = try await links(of: host)
                #expect(between["flannel.1"] == before["flannel.1"])
                #expect(between["edgevpn0"] == nil, "older versions refuse to start then")
                #expect(try await host.ip("route").contains("172.31.0.0/16"))
                #expect(!(try await host.ip("route").contains("10.1.0.0/16")))

                // Kill the node, then restart it with more packet threads than the interface
                // supports.
                let second = try await machine.up(["--shards", "1"])
                #expect(try await links(of: host) == before)
                #expect(try await host.ip("address show edgevpn0").contains("\(address)/16"))
                #expect(!(try await host.ip("address show edgevpn0").contains("\(address)/32")))
                second.send(SIGKILL)
                _ = try await second.end(within: waitLimit)
                let third = try await machine.up(["--shards", "2"])
                #expect(try await links(of: host) == before)
                #expect(try await host.ip("route").contains("172.31.0.0/16"))
                #expect(third.output.contains("one packet thread instead of 2"))

                // Remove everything that depends on the interface.
                try await host.ip("link delete flannel.1")
                try await host.ip("route delete 172.31.0.0/16")
                third.send(SIGTERM)
                #expect(try await third.end(within: waitLimit) == 0)
                #expect(try await links(of: host).keys.sorted() == ["lo"])
            }
        }

        /// Set up as flannel's `host-gw` backend and its CNI plugin do, with a pod on each machine:
        ///
        ///     pod 10.42.1.2 --- cni0 anna edgevpn0 === edgevpn0 bert cni0 --- pod 10.42.2.2
        @Test("Pods reach each other over host-gw routes, including after node restarts")
        func hostGWPodRoutesSurviveRestart() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "bert"])
                var nodes: [LabProcess] = []
                var pods: [LabHost] = []
                for (index, machine) in machines.enumerated() {
                    pods.append(try await addPod(to: machine, index + 1))
                    nodes.append(try await startWithPods(machine, index + 1))
                }
                let addresses = try await eventualAddresses(machines)
                for (index, machine) in machines.enumerated() {
                    #expect(
                        try await machine.ask(["doctor", "--verbose"]).output.contains(
                            "no route to the pod subnet"))
                    try await machine.host.ip(
                        "route add 10.42.\(2 - index).0/24 via \(addresses[1 - index]) dev edgevpn0"
                    )
                }
                try await reach(pods, machines, nodes)

                // The routes survive any kind of exit without being added again.
                for signal in [SIGTERM, SIGKILL] {
                    nodes[0].send(signal)
                    _ = try await nodes[0].end(within: waitLimit)
                    nodes[0] = try await startWithPods(machines[0], 1)
                    try await reach(pods, machines, nodes)
                }
                // A route that Kubernetes deletes stays deleted.
                try await machines[0].host.ip("route delete 10.42.2.0/24")
                try await eventually("anna says what is missing") {
                    let output = try await machines[0].ask(["status"]).output
                    return output.contains("on bert is unreachable: this machine has no route")
                }
                for machine in machines {
                    _ = try? await machine.host.ip("route flush root 10.42.0.0/16")
                }
                for node in nodes { node.send(SIGTERM) }
                for node in nodes { #expect(try await node.end(within: waitLimit) == 0) }
            }
        }

        @Test("A node reads its pod network from podCIDR and keeps mDNS off the bridge")
        func podCIDRWithoutFlannel() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.lan(["anna"])[0]
                let host = machine.host
                _ = try await addPod(to: machine, 1)
                try await host.run([
                    "sh", "-c",
                    "mkdir -m 700 -p $0 $0/cluster; echo 10.42.1.0/24 >$0/cluster/pod-networks",
                    machine.state,
                ])
                _ = try await machine.up()
                try await eventually("the node listens for mDNS on the LAN") {
                    try await host.ip("maddress show dev lan0").contains("224.0.0.251")
                }
                let status = try await machine.ask(["status"]).output
                #expect(status.contains("10.42.1.0/24 on this machine"), "\(status)")
                for device in ["cni0", "veth0"] {
                    let groups = try await host.ip("maddress show dev \(device)")
                    #expect(!groups.contains("224.0.0.251") && !groups.contains("ff02::fb"))
                }
            }
        }

        /// The devices and routes are those that Felix, BIRD and Cilium's agent create.
        @Test("doctor accepts Calico and Cilium with VXLAN, and names that setting otherwise")
        func calicoAndCilium() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "bert"])
                for (index, machine) in machines.enumerated() {
                    _ = try await startWithPods(machine, index + 1)
                }
                let (anna, bert) = (machines[0], try await eventualAddresses(machines)[1])
                func check(_ commands: [String], shows text: String, isProblem: Bool) async throws {
                    for command in commands { try await anna.host.ip(command) }
                    try await eventually("doctor reports \(text) after \(commands)") {
                        let output = try await anna.ask(["doctor", "--verbose"]).output
                        return output.contains(text)
                            && output.contains("is unreachable") == isProblem
                    }
                }
                let block = "10.42.77.64/26 via \(bert) dev edgevpn0"
                let vxlan = "link add vxlan.calico type vxlan id 4096 dstport 4789 dev "
                try await check([], shows: "no route to the pod subnet", isProblem: true)
                try await check(
                    ["route add \(block) proto 12"], shows: "encapsulation:", isProblem: true)
                try await check(
                    ["route delete \(block)", vxlan + "lan0"], shows: "NodeInternalIP",
                    isProblem: false)
                try await check(
                    ["link delete vxlan.calico", vxlan + "edgevpn0"],
                    shows: "Calico runs the pod network", isProblem: false)
                try await check(
                    ["route add \(block) proto 80"], shows: "encapsulation:", isProblem: true)
                try await check(
                    [
                        "route delete \(block)", "link delete vxlan.calico",
                        "link add cilium_host type veth peer name cilium_net",
                    ], shows: "routingMode:", isProblem: true)
                try await check(
                    ["link add cilium_vxlan type vxlan external dstport 8472"],
                    shows: "Cilium runs the pod network", isProblem: false)
            }
        }

        private func eventualAddresses(_ machines: [MeshMachine]) async throws -> [String] {
            try await machines[0].waitForPeer(machines[1], "alive")
            try await machines[1].waitForPeer(machines[0], "alive")
            var addresses: [String] = []
            for machine in machines {
                addresses.append(try #require(try await machine.status().node.ipv4))
            }
            return addresses
        }

        /// Expects a full-size packet from each pod to arrive with the pod's own address.
        private func reach(
            _ pods: [LabHost], _ machines: [MeshMachine], _ nodes: [LabProcess]
        ) async throws {
            let largest = ["ping", "-n", "-c", "1", "-W", "1", "-M", "do", "-s"]
            for (index, pod) in pods.enumerated() {
                let mtu = try await machines[index].host.run(["cat", "/sys/class/net/edgevpn0/mtu"])
                let size = (Int(mtu.filter(\.isNumber)) ?? 0) - 28
                try await eventually("a pod of \(machines[index].name) reaches the other") {
                    try await pod.attempt(largest + ["\(size)", "10.42.\(2 - index).2"]).status == 0
                }
                let status = try await machines[index].ask(["status"]).output
                #expect(
                    status.contains("10.42.\(2 - index).0/24 on \(machines[1 - index].name)\n"),
                    "\(status)")
            }
        }

        /// Creates a bridge with a pod namespace attached.
        private func addPod(to machine: MeshMachine, _ number: Int) async throws -> LabHost {
            let host = machine.host
            let pod = try await host.lab.host("pod\(number)")
            try await host.run(["sysctl", "-w", "net.ipv4.ip_forward=1"])
            try await host.ip("link add cni0 type bridge")
            try await host.ip("address add 10.42.\(number).1/24 dev cni0")
            try await host.ip("link set cni0 up")
            try await host.ip("link add veth0 type veth peer name eth0 netns \(pod.namespace)")
            try await host.ip("link set veth0 master cni0 up")
            try await pod.ip("address add 10.42.\(number).2/24 dev eth0")
            try await pod.ip("link set eth0 up")
            try await pod.ip("route add default via 10.42.\(number).1")
            return pod
        }

        /// Starts a node with its own flannel subnet file in /run.
        private func startWithPods(_ machine: MeshMachine, _ number: Int) async throws -> LabProcess
        {
            let script = """
                set -e
                mkdir -p /run/flannel
                mount --make-rprivate /
                mount -t tmpfs flannel /run/flannel
                echo FLANNEL_SUBNET=10.42.\(number).1/24 >/run/flannel/subnet.env
                exec "$@"
                """
            let process = try machine.host.start(
                ["unshare", "-m", "sh", "-c", script, "sh"] + machine.upCommand)
            try await machine.answers(process)
            return process
        }

        /// Returns the index of each interface by name.
        private func links(of host: LabHost) async throws -> [String: Int] {
            let lines = try await host.ip("-o link").split(separator: "\n")
            return Dictionary(
                uniqueKeysWithValues: lines.compactMap { line in
                    let words = line.split(whereSeparator: { ": @".contains($0) })
                    return Int(words[0]).map { (String(words[1]), $0) }
                })
        }

        private func addPods(to host: LabHost, _ index: Int, _ addresses: [String]) async throws {
            let hardware = { (index: Int) in "02:42:00:00:00:0\(index + 1)" }
            try await host.ip(
                "link add flannel.1 address \(hardware(index)) type vxlan id 1 dev edgevpn0 "
                    + "local \(addresses[index]) dstport 8472 nolearning")
            try await host.ip("link set flannel.1 mtu 1370 up")
            try await host.ip("address add 10.42.\(index + 1).0/32 dev flannel.1")
            for (other, address) in addresses.enumerated() where other != index {
                let pods = "10.42.\(other + 1).0"
                try await host.ip(
                    "neigh replace \(pods) lladdr \(hardware(other)) dev flannel.1 nud permanent")
                try await host.run([
                    "bridge", "fdb", "append", hardware(other), "dev", "flannel.1", "dst", address,
                ])
                try await host.ip("route replace \(pods)/24 via \(pods) dev flannel.1 onlink")
            }
        }
    }
}
