import JSONCoding
import ClusterModel
import NetAddress

/// Makes CoreDNS forward the mesh's zone to the servers. On a host with systemd-resolved, the kubelet
/// gives CoreDNS the upstream servers, which do not have that zone.
package struct CoreDNSZone {
    let zone: String
    let configMap: String
    let key: String

    private static let corefile: (configMap: String, key: String) = ("coredns", "Corefile")

    package static func kubeadm(_ zone: String) -> CoreDNSZone {
        CoreDNSZone(zone: zone, configMap: corefile.configMap, key: corefile.key)
    }

    /// K3s rewrites its Corefile, which imports `*.server` from this ConfigMap.
    package static func k3s(_ zone: String) -> CoreDNSZone {
        CoreDNSZone(zone: zone, configMap: "coredns-custom", key: "edgevpn-swift.server")
    }

    /// Returns the new value of `key`, or `nil` if it needs no change.
    ///
    /// - Parameter files: all of CoreDNS' configuration, by key.
    package func update(_ files: [String: String], servers: [IPAddress]) -> String? {
        var others = files.mapValues { MarkedLines.text($0, with: []) }
        guard let main = others.removeValue(forKey: Self.corefile.key) else { return nil }
        let isTaken = !Corefile(main, importing: others).acceptsBlock(for: zone)
        // The forward plugin takes at most 15 servers.
        let targets = servers.sorted().prefix(15).map(\.description).joined(separator: " ")
        let block = ["\(zone):53 {", "    errors", "    forward . \(targets)", "}"]
        let known = files[key] ?? ""
        let text = MarkedLines.text(known, with: isTaken ? [] : block)
        return text == known || text == known + "\n" ? nil : text
    }

    /// - Parameter version: of the ConfigMap that was read. The API rejects the write if an operator has
    ///   changed the ConfigMap since.
    package func object(_ text: String, version: String?) -> JSONValue {
        var metadata: [String: JSONValue] = ["name": .string(configMap)]
        metadata["resourceVersion"] = version.map(JSONValue.string)
        return [
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": .object(metadata),
            "data": [key: .string(text)],
        ]
    }

    private struct ConfigMap: Decodable {
        struct Metadata: Decodable { let resourceVersion: String }
        let metadata: Metadata
        let data: [String: String]?
    }

    func apply(servers: [IPAddress], _ api: KubernetesClient) throws(HostFailure) {
        let own = try api.get(.configMaps, configMap, as: ConfigMap.self)
        var files = own?.data ?? [:]
        if configMap != Self.corefile.configMap {
            let main = try api.get(.configMaps, Self.corefile.configMap, as: ConfigMap.self)
            files[Self.corefile.key] = main?.data?[Self.corefile.key]
        }
        guard let text = update(files, servers: servers) else { return }
        let changed = object(text, version: own?.metadata.resourceVersion)
        if own == nil {
            try api.create(.configMaps, changed)
        } else {
            try api.patch(.configMaps, configMap, changed)
        }
    }
}

extension DatastoreHost {
    /// Only the ready server with the lowest address writes, so that servers do not compete.
    func configureCoreDNS(among nodes: [DatastoreNode], _ record: HostRecord) throws(HostFailure) {
        let servers = nodes.filter { $0.isVoter && $0.isReady }.compactMap(\.ipv4)
        guard servers.min() == record.address, let zone = driver.coreDNS,
            let api = driver.kubernetes(.server)
        else { return }
        try zone.apply(servers: servers, api)
    }
}
