import Configuration
import MeshBase
import MeshNode

/// The facts about this machine that affect the translation of a cloud-config.
package struct KairosMachine: Hashable, Sendable {
    package var hasK3s: Bool
    package var hasK0s: Bool
    /// Whether `kairos-agent`, which runs the stages, is installed.
    package var hasAgent: Bool
    /// Whether this machine has been part of a cluster.
    package var hasCluster: Bool

    package init(hasK3s: Bool, hasK0s: Bool, hasAgent: Bool, hasCluster: Bool = false) {
        self.hasCluster = hasCluster
        self.hasK3s = hasK3s
        self.hasK0s = hasK0s
        self.hasAgent = hasAgent
    }
}

/// A cloud-config, translated to edgevpn-swift settings.
package struct KairosSettings: Sendable {
    /// Options with lower precedence than any other source. They do not include the token.
    package private(set) var options: [NodeOption: Setting] = [:]
    /// `nil` if the cloud-config configures no mesh.
    package private(set) var token: NetworkToken?
    /// `HTTPS_PROXY` and related variables, for the node's own connections.
    package private(set) var httpProxy: [String: RedactedText] = [:]
    /// The settings and variables of K3s' servers and agents.
    package private(set) var k3s = K3sRoleFiles()
    /// The role of a K3s that the mesh does not coordinate; `nil` if there is none.
    package private(set) var plainK3s: K3sRoleFiles.Role?
    /// The arguments and variables of k0s' controllers and workers.
    package private(set) var k0s = K0sRoleFiles()
    /// The role of a k0s that the mesh does not coordinate; `nil` if there is none.
    package private(set) var plainK0s: K3sRoleFiles.Role?
    /// `nil` unless the mesh coordinates a cluster and Kairos can run stages.
    package private(set) var stages: BootstrapStages?
    /// Warnings about settings that have no effect, with their locations.
    package private(set) var warnings: [ConfigError] = []

    /// - Throws: all configuration errors together.
    package init(_ config: CloudConfig, on machine: KairosMachine) throws(ConfigErrors) {
        var notes = KairosDiagnostics(warnings: config.warnings)
        let mesh = config.mesh.map { KairosMesh($0, machine) }
        token = mesh?.token(&notes)
        if let mesh { options = mesh.options(config, hasToken: token != nil, &notes) }
        httpProxy = mesh?.httpProxy(&notes) ?? [:]
        let cluster = options[.cluster]?.values.last
        let isCoordinated = cluster != nil
        if !isCoordinated {
            plainK3s = config.k3s.isEnabled ? .server : config.k3sAgent.isEnabled ? .agent : nil
        }
        if !isCoordinated, plainK3s == nil {
            plainK0s = config.k0s.isEnabled ? .server : config.k0sWorker.isEnabled ? .agent : nil
        }
        if cluster == "k0s" || plainK0s != nil {
            k0s = K0sRoleFiles(config, isCoordinated: isCoordinated, &notes)
        } else {
            k3s = K3sRoleFiles(config, isCoordinated: isCoordinated, &notes)
        }
        if isCoordinated, machine.hasAgent { stages = config.mesh.map(BootstrapStages.init) }
        notes.warnings += UnusedKeys(config: config, settings: self).warnings
        warnings = notes.warnings
        // A running cluster has its shape already, and must not stop over a key.
        if isCoordinated, !machine.hasCluster, var key = config.unknownClusterKeys.first {
            key.message += ", so this machine joins the mesh but no cluster"
            warnings = [key] + warnings.filter { $0 != config.unknownClusterKeys.first }
            withholdCluster()
        }
        guard notes.problems.isEmpty else { throw ConfigErrors(notes.problems) }
    }

    /// Limits the machine to joining the mesh. Used for a recovery or live boot, which is
    /// short-lived and would lose its record of votes.
    package mutating func withholdVotes() {
        token = token?.grown()
        withholdCluster()
    }

    private mutating func withholdCluster() {
        options[.cluster] = nil
        options[.role] = nil
        k3s = K3sRoleFiles()
        plainK3s = nil
        k0s = K0sRoleFiles()
        plainK0s = nil
        stages = nil
    }
}

/// The diagnostics for a cloud-config.
struct KairosDiagnostics {
    /// Settings that have no effect.
    var warnings: [ConfigError]
    /// Invalid settings.
    var problems: [ConfigError] = []

    mutating func warn(_ setting: Located<some Any>, _ message: String, fix: String) {
        warnings.append(setting.problem(message, fix: fix))
    }

    mutating func fail(_ setting: Located<some Any>, _ message: String, fix: String) {
        problems.append(setting.problem(message, fix: fix))
    }
}
