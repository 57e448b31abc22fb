import Configuration
import MeshNode

/// What the translation of a cloud-config depends on besides its text.
package struct KairosMachine: Hashable, Sendable {
    package var hasK3s: Bool
    package var hasK0s: Bool
    /// Whether `kairos-agent`, which runs the stages, is installed.
    package var hasAgent: Bool

    package init(hasK3s: Bool, hasK0s: Bool, hasAgent: Bool) {
        self.hasK3s = hasK3s
        self.hasK0s = hasK0s
        self.hasAgent = hasAgent
    }
}

/// A cloud-config in this program's own terms.
package struct KairosSettings: Sendable {
    /// Weaker than everything that the program itself is told; the token is none of them.
    package private(set) var options: [NodeOption: Setting] = [:]
    /// `nil` where the cloud-config asks for no mesh.
    package private(set) var token: NetworkToken?
    /// What servers and agents of K3s are told.
    package private(set) var k3s = K3sRoleFiles()
    /// As what K3s runs beside the mesh, which does not coordinate it then; `nil` for not so.
    package private(set) var plainK3s: K3sRoleFiles.Role?
    /// The arguments and variables of k0s' controllers and workers.
    package private(set) var k0s = K0sRoleFiles()
    /// The role of a k0s that the mesh does not coordinate; `nil` if there is none.
    package private(set) var plainK0s: K3sRoleFiles.Role?
    /// `nil` unless the mesh coordinates a cluster and Kairos can run stages.
    package private(set) var stages: BootstrapStages?
    /// What has no effect, each with its place.
    package private(set) var warnings: [ConfigProblem] = []

    /// - Throws: everything that cannot be meant, at once.
    package init(_ config: CloudConfig, on machine: KairosMachine) throws(ConfigProblems) {
        var notes = KairosNotes(warnings: config.warnings)
        let mesh = config.mesh.map { KairosMesh($0, machine) }
        token = mesh?.token(&notes)
        if let mesh { options = mesh.options(config, hasToken: token != nil, &notes) }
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
        guard notes.problems.isEmpty else { throw ConfigProblems(notes.problems) }
    }

    /// For a machine that was started for repairs or from a medium: in an hour it may be gone, and its memory
    /// of votes with it. So it joins the mesh and does nothing else.
    package mutating func withholdVotes() {
        token = token?.grown()
        options[.cluster] = nil
        options[.role] = nil
        k3s = K3sRoleFiles()
        plainK3s = nil
        k0s = K0sRoleFiles()
        plainK0s = nil
        stages = nil
    }
}

/// What is told about a cloud-config.
struct KairosNotes {
    /// What has no effect.
    var warnings: [ConfigProblem]
    /// What cannot be meant.
    var problems: [ConfigProblem] = []
}
