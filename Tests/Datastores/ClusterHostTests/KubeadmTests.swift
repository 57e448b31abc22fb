import ClusterHost
import ClusterModel
import Configuration
import Foundation
import MeshBase
import NetAddress
import Testing

private func ip(_ text: String) throws -> IPAddress { try #require(IPAddress(text)) }
private func network(_ text: String) throws -> IPPrefix { try #require(IPPrefix(text)) }

private func grant(certificateKey: String?) throws -> KubeadmGrant {
    KubeadmGrant(
        token: try #require(K3sBootstrapToken("abcdef.0123456789abcdef")),
        certificateKey: certificateKey, podSubnet: try network("10.42.0.0/16"),
        authority: Array("certificate".utf8))
}

private func node(_ name: String, _ address: String, pods: String = "") throws -> DatastoreNode {
    var node = DatastoreNode(
        id: 1, name: name, ipv4: try ip(address), isServer: true, isVoter: true, isReady: true)
    node.podNetworks = PodNetworkFile.networks(in: pods)
    return node
}

/// Tests/FreshMachines/kubernetes gives these files to the real kubeadm.
@Suite("kubeadm configuration")
struct KubeadmConfigurationTests {
    private let machine = HostIdentity(
        name: "alpha-1a2b3c", node: NodeID(.zero), ipv4: .v4(0x0A01_0005), ipv6: .v6(0, 1),
        dnsName: "alpha.mesh.internal")

    private func initText(_ overrides: String) throws -> String {
        try KubeadmConfiguration(overrides: overrides, file: "kubeadm.yaml").initText(
            machine, version: "v1.34.3",
            endpoint: .init(address: try ip("10.1.255.254"), zone: "mesh.internal"))
    }

    @Test("The generated configuration puts the cluster on the mesh")
    func defaults() throws {
        let text = try initText("")
        for part in [
            #""controlPlaneEndpoint":"10.1.255.254:6443""#, #""advertiseAddress":"10.1.0.5""#,
            #"{"name":"node-ip","value":"10.1.0.5"}"#, #""certSANs":["*.mesh.internal"]"#,
            #""kubernetesVersion":"v1.34.3""#, #""podSubnet":"10.42.0.0/16""#, #""taints":[]"#,
        ] {
            #expect(text.contains(part))
        }
        for document in text.split(separator: "---\n") {
            #expect(try JSONSerialization.jsonObject(with: Data(document.utf8)) is [String: Any])
        }
    }

    @Test("The operator's documents are merged over the generated ones, with their types")
    func merging() throws {
        let text = try initText(
            """
            ---
            kind: ClusterConfiguration
            networking: {podSubnet: 10.200.0.0/16}
            apiServer:
              certSANs: [k8s.example.org]
            etcd:
              local:
                extraArgs: [{name: election-timeout, value: "5000"}]
            ---
            kind: InitConfiguration
            nodeRegistration:
            ---
            apiVersion: kubelet.config.k8s.io/v1beta1
            kind: KubeletConfiguration
            maxPods: 50
            failSwapOn: false
            providerID: "a\\"b\\n"
            ---
            """)
        for part in [
            #""podSubnet":"10.200.0.0/16","serviceSubnet":"10.43.0.0/16""#,
            #""certSANs":["*.mesh.internal","k8s.example.org"]"#,
            #""value":"150"},{"name":"election-timeout","value":"5000"}]"#,
            #""maxPods":50,"#, #""failSwapOn":false,"#, #""providerID":"a\"b\n""#,
            #""name":"alpha-1a2b3c""#,
        ] {
            #expect(text.contains(part))
        }
    }

    @Test(
        "A file that would detach the cluster from the mesh is rejected with its line",
        arguments: [
            ("kind: ClusterConfiguration\ncontrolPlaneEndpoint: a:1", 2, "controlPlaneEndpoint"),
            ("kind: JoinConfiguration\nnodeRegistration:\n  name: a", 3, "nodeRegistration.name"),
            ("kind: ClusterConfiguration\nnetworking: {podSubnet: 'fd00::/48'}", 2, "IPv4"),
            ("kind: InitConfiguration\napiVersion: kubeadm.k8s.io/v1beta3", 2, "v1beta4"),
            ("kind: InitConfiguration\n---\nkind: InitConfiguration", 3, "duplicate"),
            ("kind: KubeletConfiguration", 1, "apiVersion"),
            ("maxPods: 50", 1, "kind"),
            ("kind: InitConfiguration\nkind: JoinConfiguration", 2, "kind"),
        ])
    func rejection(_ text: String, _ line: Int, _ word: String) {
        let problem = #expect(throws: ConfigError.self) {
            try KubeadmConfiguration(overrides: text, file: "kubeadm.yaml")
        }
        #expect(problem?.line == line)
        #expect(problem?.description.contains(word) == true)
    }

    @Test("Only a server's join configuration has a control plane", arguments: [true, false])
    func joining(isServer: Bool) throws {
        let text = try KubeadmConfiguration(overrides: "", file: "").joinText(
            machine, try grant(certificateKey: isServer ? "00ff" : nil), discoveryFile: "/d")
        #expect(text.contains(#""tlsBootstrapToken":"abcdef.0123456789abcdef""#))
        #expect(text.contains(#""controlPlane":{"certificateKey":"00ff""#) == isServer)
    }
}

@Suite("kubeadm driver")
struct KubeadmTests {
    @Test("A grant opens only for the role that it was made for")
    func grants() throws {
        let server = try grant(certificateKey: String(repeating: "ab", count: 32))
        let worker = try grant(certificateKey: nil)
        #expect(KubeadmGrant(decoding: server.encoded, role: .server) == server)
        #expect(KubeadmGrant(decoding: worker.encoded + [0, 0], role: .agent) == worker)
        #expect(KubeadmGrant(decoding: server.encoded, role: .agent) == nil)
        #expect(KubeadmGrant(decoding: worker.encoded, role: .server) == nil)
        for count in worker.encoded.indices {
            #expect(
                KubeadmGrant(decoding: Array(worker.encoded.prefix(count)), role: .agent) == nil)
        }
    }

    @Test("A failure of kubeadm is reported with its cause, not its closing hint")
    func causes() {
        let hint = "To see the stack trace of this error execute with --v=5 or higher\n"
        let preflight = """
            \t[WARNING Hostname]: hostname "a" could not be reached
            \t[ERROR Port-2379]: Port 2379 is in use
            error: error execution phase preflight: preflight checks failed

            """
        #expect(
            KubeadmProgram.cause(inErrors: preflight + hint)
                == "[ERROR Port-2379]: Port 2379 is in use")
        #expect(KubeadmProgram.cause(inErrors: "error: no CA\n" + hint) == "error: no CA")
        #expect(KubeadmProgram.cause(inErrors: hint) == nil)
    }

    @Test("Pod routes cover only other Nodes' podCIDRs inside the cluster's pod subnet")
    func podRoutes() throws {
        let nodes = [
            try node("own", "10.1.0.1", pods: "10.42.0.0/24"),
            try node("peer", "10.1.0.2", pods: "10.42.1.0/24"),
            try node("new", "10.1.0.3"),
            try node("lan", "10.1.0.4", pods: "192.168.1.0/25"),
            try node("wide", "10.1.0.5", pods: "10.42.0.0/15"),
            try node("thief", "10.1.0.6", pods: "10.42.0.128/25"),
        ]
        let subnet = try network("10.42.0.0/16")
        let pods = try #require(PodNetwork(of: "own", among: nodes, subnet: subnet))
        #expect(pods.own == (try network("10.42.0.0/24")))
        #expect(pods.routes == [try network("10.42.1.0/24"): try ip("10.1.0.2")])
        #expect(PodNetwork(of: "new", among: nodes, subnet: subnet) == nil)
    }

    @Test("The kubelet's flags follow containerd 1 and swap, unless the operator has chosen")
    func machineFlags() throws {
        #expect(Containerd("version = 2\n  SystemdCgroup = false").needsCgroupfs)
        #expect(!Containerd("version = 2\n  SystemdCgroup = true").needsCgroupfs)
        #expect(!Containerd("version = 3\n  SystemdCgroup = false").needsCgroupfs)
        let machine = HostIdentity(
            name: "a", node: NodeID(.zero), ipv4: .v4(1), ipv6: .v6(0, 1), dnsName: "a")
        for file in [
            "",
            "{apiVersion: v, kind: KubeletConfiguration, cgroupDriver: systemd, failSwapOn: true}",
        ] {
            var configuration = try KubeadmConfiguration(overrides: file, file: "")
            (configuration.needsCgroupfs, configuration.hasSwap) = (true, true)
            let text = configuration.joinText(
                machine, try grant(certificateKey: nil), discoveryFile: "/d")
            #expect(
                text.contains("cgroupfs") == file.isEmpty
                    && text.contains("fail-swap-on") == file.isEmpty)
        }
    }

    @Test("CNI plugins are linked to where containerd looks, and missing ones are reported")
    func plugins() throws {
        let root = NSTemporaryDirectory() + "cni-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: root) }
        let containerd = Containerd("bin_dir = ''\nbin_dirs = ['\(root)/opt']")
        #expect(throws: HostFailure.self) { try containerd.prepare(searching: [root]) }
        let names = ["bridge", "host-local", "loopback", "portmap"]
        for name in names {
            try updateFile("\(root)/\(name)", [])
            chmod("\(root)/\(name)", 0o700)
        }
        try containerd.prepare(searching: [root])
        #expect(directoryEntries(root + "/opt") == names)
        #expect(throws: HostFailure.self) {
            try Containerd(#"disabled_plugins = ["cri"]"#).prepare()
        }
    }

    @Test(
        "A new machine waits for the plugin that a server runs",
        arguments: [
            ("CalicoIsUp", true, true), ("CiliumIsUp", true, true), ("CiliumIsUp", false, false),
            ("RouteCreated", true, false),
        ])
    func waitsForPlugin(reason: String, isServer: Bool, waits: Bool) throws {
        let json = """
            {"metadata": {"name": "old", "uid": "01",
                "labels": {"node-role.kubernetes.io/\(isServer ? "control-plane" : "worker")": ""}},
            "status": {"conditions": [{"type": "NetworkUnavailable", "reason": "\(reason)"}]}}
            """
        let object = try JSONDecoder().decode(KubernetesNode.self, from: Data(json.utf8))
        let old = try #require(DatastoreNode(object, serverRole: "etcd"))
        let nodes = [old, try node("own", "10.1.0.1", pods: "10.42.0.0/24")]
        let pods = PodNetwork(of: "own", among: nodes, subnet: try network("10.42.0.0/16"))
        #expect(pods?.expectsPlugin == waits)
    }

    @Test("Calico's and Cilium's configuration replaces the pod network, and no other file does")
    func otherPodNetworks() {
        for file in ["10-calico.conflist", "05-cilium.conflist", "05-cilium.conf"] {
            #expect(PodNetwork.isReplaced(by: file))
        }
        for file in ["calico-kubeconfig", "00-multus.conf", "10-edgevpn.conflist.cilium_bak"] {
            #expect(!PodNetwork.isReplaced(by: file))
        }
    }
}
