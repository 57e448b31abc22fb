import Configuration
import MeshBase

/// Finds the valid keys of a cloud-config that have no effect with the rest of its settings.
struct UnusedKeys {
    let config: CloudConfig
    let settings: KairosSettings

    /// `k3s` or `k0s` if the mesh coordinates a cluster.
    private var cluster: String? { settings.options[.cluster]?.values.last }

    var warnings: [ConfigError] {
        mesh + section(config.k3s, of: "k3s", .server) + section(config.k3sAgent, of: "k3s", .agent)
            + section(config.k0s, of: "k0s", .server) + section(config.k0sWorker, of: "k0s", .agent)
            + virtualAddress + stages
    }

    private var mesh: [ConfigError] {
        guard let mesh = config.mesh else { return [] }
        let clusterKeys: Set = [
            "role", "minimum_nodes", "enabled", "enable", "master_nodes", "external_db",
        ]
        return mesh.keys.compactMap { key in
            if settings.token == nil {
                guard mesh.networkToken == nil, !key.path.hasPrefix("p2p.auto.") else { return nil }
                return key.unused("there is no mesh", fix: "set p2p.network_token")
            }
            if key.value == "dynamic_roles" {
                return key.unused("a machine keeps its role until it leaves the cluster")
            }
            if cluster == nil, clusterKeys.contains(key.value) {
                return key.unused("the mesh does not coordinate a cluster")
            }
            if key.value == "master_nodes", !mesh.hasSeveralMasters {
                return key.unused("p2p.auto.ha.enabled is false")
            }
            return nil
        }
    }

    private func section(
        _ section: CloudConfig.Distribution, of distribution: String, _ role: K3sRoleFiles.Role
    ) -> [ConfigError] {
        let plainRole = distribution == "k3s" ? settings.plainK3s : settings.plainK0s
        let isK3sAgent = distribution == "k3s" && role == .agent
        return section.keys.compactMap { key in
            guard cluster == distribution || plainRole == role else {
                return key.unused("this machine does not run \(distribution) in that role")
            }
            if isK3sAgent, !section.isEnabled {
                return key.unused("the section is not enabled", fix: "set k3s-agent.enabled: true")
            }
            if isK3sAgent, key.value == "embedded_registry" {
                return key.unused("it is a server setting", fix: "move it to the k3s section")
            }
            if cluster != nil, key.value.hasPrefix("replace_") {
                return key.unused("the settings that the mesh needs cannot be replaced")
            }
            return nil
        }
    }

    /// With K3s and an address, ``K3sRoleFiles`` has reported the section already.
    private var virtualAddress: [ConfigError] {
        let hasAddress = !(config.virtualAddress?.value.isEmpty ?? true)
        guard !hasAddress || cluster == "k0s" || settings.plainK0s != nil else { return [] }
        return config.virtualAddressKeys.map {
            $0.unused("kube-vip is not deployed", fix: "deploy it yourself, and remove the section")
        }
    }

    private var stages: [ConfigError] {
        config.stages.filter { BootstrapStages.belongsToProvider($0.value) }.compactMap { stage in
            guard let stages = settings.stages else {
                return stage.unused(
                    cluster == nil
                        ? "the mesh does not coordinate a cluster"
                        : "\(BootstrapStages.agent) is not installed")
            }
            guard !stages.includes(stage.value) else { return nil }
            return stage.unused(
                "no machine runs a stage of that name",
                fix: "use \(BootstrapStages.prefix)before.ROLE or after.ROLE, where ROLE is one of "
                    + stages.roles.joined(separator: ", "))
        }
    }
}

extension Located {
    fileprivate func unused(_ reason: String, fix: String = "remove it") -> ConfigError {
        problem("has no effect: \(reason)", fix: fix)
    }
}
