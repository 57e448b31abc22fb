import JSONCoding
import ClusterModel
import Configuration
import MeshBase
import NetAddress
import YAML

/// Builds the files that `kubeadm --config` reads (API version v1beta4, Kubernetes 1.31 and later).
///
/// The operator's documents are merged over the generated ones: mappings key by key, and lists by
/// appending, where an item replaces a generated item of the same `name`.
package struct KubeadmConfiguration: Sendable {
    /// The operator's documents by `kind`.
    private var overrides: [String: JSONValue] = [:]
    /// Facts about this machine. They become flags, because the kubelet's file is cluster-wide.
    package var needsCgroupfs: Bool = false
    package var hasSwap: Bool = false
    /// See ``HostRecord/inheritedName``.
    package var inheritedName: String?

    /// The same ranges as K3s uses.
    private static let defaultPodSubnet: String = "10.42.0.0/16"
    static let defaultServiceSubnet: String = "10.43.0.0/16"
    private static let apiVersion: JSONValue = "kubeadm.k8s.io/v1beta4"
    private static let componentKinds: [String] = [
        "KubeletConfiguration", "KubeProxyConfiguration",
    ]

    /// By kind, the keys that tie the cluster to the mesh and that the operator cannot set.
    private static let reservedKeys: [String: [String]] = [
        "InitConfiguration": [
            "localAPIEndpoint", "nodeRegistration.name", "bootstrapTokens", "certificateKey",
        ],
        "JoinConfiguration": ["discovery", "controlPlane", "nodeRegistration.name", "caCertPath"],
        "ClusterConfiguration": [
            "controlPlaneEndpoint", "certificatesDir", "etcd.external", "etcd.local.dataDir",
        ],
    ]

    /// Parses the operator's file; `text` is empty if there is none.
    package init(overrides text: String, file: String) throws(ConfigError) {
        for document in try readYAMLDocuments(text, file: file) where document.content != .null {
            let value = JSONValue(document)
            let kind = value["kind"]?.string ?? ""
            let kinds = Self.reservedKeys.keys.sorted() + Self.componentKinds
            guard kinds.contains(kind) else {
                throw document.location.problem(
                    "this document has no supported kind",
                    fix: "set kind to one of \(kinds.joined(separator: ", "))")
            }
            guard overrides.updateValue(value, forKey: kind) == nil else {
                throw document.location.problem("duplicate \(kind)", fix: "merge the two documents")
            }
            try Self.check(document, kind: kind)
        }
    }

    private static func check(_ document: YAMLValue, kind: String) throws(ConfigError) {
        func value(at path: String) -> YAMLValue? {
            path.split(separator: ".").reduce(document as YAMLValue?) { $0?[String($1)] }
        }
        guard let reserved = reservedKeys[kind] else {
            guard document["apiVersion"] == nil else { return }
            throw document.location.problem("\(kind) has no apiVersion", fix: "add one")
        }
        for path in reserved {
            guard let found = value(at: path) else { continue }
            throw found.location.problem("edgevpn-swift sets \(path) itself", fix: "remove the key")
        }
        if let version = document["apiVersion"], JSONValue(version) != apiVersion {
            throw version.location.problem("unsupported apiVersion", fix: "use \(apiVersion.text)")
        }
        if let subnet = value(at: "networking.podSubnet"),
            JSONValue(subnet).string.flatMap({ IPPrefix($0) })?.address.isIPv4 != true
        {
            throw subnet.location.problem(
                "podSubnet must be one IPv4 network", fix: "use one such as \(defaultPodSubnet)")
        }
    }

    /// The network that contains every Node's `podCIDR` in a cluster that this machine bootstraps.
    package var podSubnet: String {
        overrides["ClusterConfiguration"]?["networking"]?["podSubnet"]?.string
            ?? Self.defaultPodSubnet
    }

    var hasCertificateNames: Bool {
        overrides["ClusterConfiguration"]?["apiServer"]?["certSANs"] != nil
    }

    /// How clients reach the API, whichever server is up.
    package struct Endpoint: Sendable {
        package var address: IPAddress
        /// The DNS zone of the mesh.
        package var zone: String

        package init(address: IPAddress, zone: String) {
            self.address = address
            self.zone = zone
        }
    }

    /// The configuration for `kubeadm init` and its phases.
    ///
    /// - Parameters:
    ///   - version: kubeadm's own, which keeps it from looking one up on the Internet.
    ///   - endpoint: `nil` for kubeconfig files that point at this machine.
    ///   - certificateKey: secret; encrypts the CA keys for one joining server.
    package func initText(
        _ machine: HostIdentity, version: String, endpoint: Endpoint?, certificateKey: String? = nil
    ) -> String {
        var initial: [String: JSONValue] = [
            "localAPIEndpoint": ["advertiseAddress": "\(machine.ipv4)"],
            "nodeRegistration": registration(machine),
            // kubeadm insists on creating a token. Nothing uses it.
            "bootstrapTokens": [["ttl": "1m"]],
        ]
        initial["certificateKey"] = certificateKey.map(JSONValue.string)
        var cluster: [String: JSONValue] = [
            "kubernetesVersion": .string(version),
            // As long as the CA. With kubeadm's default, an unattended cluster stops after a year.
            "certificateValidityPeriod": "87600h",
            "networking": [
                "podSubnet": .string(Self.defaultPodSubnet),
                "serviceSubnet": .string(Self.defaultServiceSubnet),
            ],
            "etcd": [
                "local": [
                    "extraArgs": [
                        ["name": "heartbeat-interval", "value": "\(EtcdPlan.heartbeatInterval)"],
                        ["name": "election-timeout", "value": "\(EtcdPlan.electionTimeout)"],
                    ]
                ]
            ],
        ]
        if let endpoint {
            cluster["controlPlaneEndpoint"] = "\(endpoint.address):\(K3sPlan.apiPort)"
            // The wildcard covers api.ZONE and every server, also after a rename.
            cluster["apiServer"] = ["certSANs": ["*.\(endpoint.zone)"]]
        }
        let documents =
            [
                labeled(document("InitConfiguration", initial), machine),
                document("ClusterConfiguration", cluster),
            ]
            + Self.componentKinds.compactMap { overrides[$0] }
        return documents.map { $0.text + "\n" }.joined(separator: "---\n")
    }

    /// The configuration for `kubeadm join`. It contains the grant's secrets.
    ///
    /// - Parameter discoveryFile: where ``discoveryText(_:server:)`` is stored.
    package func joinText(_ machine: HostIdentity, _ grant: KubeadmGrant, discoveryFile: String)
        -> String
    {
        var join: [String: JSONValue] = [
            "nodeRegistration": registration(machine),
            "discovery": [
                "file": ["kubeConfigPath": .string(discoveryFile)],
                "tlsBootstrapToken": .string(grant.token.text),
            ],
        ]
        if let key = grant.certificateKey {
            join["controlPlane"] = [
                "localAPIEndpoint": ["advertiseAddress": "\(machine.ipv4)"],
                "certificateKey": .string(key),
            ]
        }
        return labeled(document("JoinConfiguration", join), machine).text + "\n"
    }

    /// The configuration for `kubeadm config images`.
    func imagesText(version: String) -> String {
        document("ClusterConfiguration", ["kubernetesVersion": .string(version)]).text + "\n"
    }

    /// A kubeconfig that trusts only the grant's CA.
    static func discoveryText(_ grant: KubeadmGrant, server: IPAddress) -> String {
        let cluster: JSONValue = [
            "server": .string(K3sPlan.serverURL(server)),
            "certificate-authority-data": .string(grant.authority.base64),
        ]
        let kubeconfig: JSONValue = [
            "apiVersion": "v1", "kind": "Config", "clusters": [["name": "", "cluster": cluster]],
        ]
        return kubeconfig.text + "\n"
    }

    private func registration(_ machine: HostIdentity) -> JSONValue {
        let chosen = overrides["KubeletConfiguration"]
        var flags: [JSONValue] = [["name": "node-ip", "value": "\(machine.ipv4)"]]
        if needsCgroupfs, chosen?["cgroupDriver"] == nil {
            flags.append(["name": "cgroup-driver", "value": "cgroupfs"])
        }
        if hasSwap, chosen?["failSwapOn"] == nil {
            flags.append(["name": "fail-swap-on", "value": "false"])
        }
        return [
            "name": .string(inheritedName ?? machine.name),
            // A site of three machines has no others to run its pods.
            "taints": [],
            "kubeletExtraArgs": .array(flags),
            // The driver checks for etcd data itself, and keeps replaced data in this directory.
            "ignorePreflightErrors": ["DirAvailable--var-lib-etcd"],
        ]
    }

    /// Adds the label of an inherited Node to those that the operator has set.
    private func labeled(_ document: JSONValue, _ machine: HostIdentity) -> JSONValue {
        guard inheritedName != nil,
            case .array(let flags)? = document["nodeRegistration"]?["kubeletExtraArgs"]
        else { return document }
        let labels =
            flags.filter { $0["name"]?.string == "node-labels" }.compactMap { $0["value"]?.string }
            + ["\(DatastoreNode.nameLabel)=\(machine.name)"]
        let flag: JSONValue = [
            "name": "node-labels", "value": .string(labels.joined(separator: ",")),
        ]
        return document.merging(["nodeRegistration": ["kubeletExtraArgs": [flag]]])
    }

    private func document(_ kind: String, _ members: [String: JSONValue]) -> JSONValue {
        let generated = JSONValue.object(members)
            .merging(["apiVersion": Self.apiVersion, "kind": .string(kind)])
        return overrides[kind].map(generated.merging) ?? generated
    }
}
