/// Runs the stages `provider-kairos.bootstrap.{before,after}.ROLE` from the node's bootstrap hooks.
///
/// The role names are those of provider-kairos v2.16 (internal/role/schedule.go, internal/role/p2p).
package struct BootstrapStages: Hashable, Sendable {
    /// The role of the server that bootstraps the cluster, and of the servers that join it.
    private let founder: String
    private let joiner: String
    /// Whether the cloud-config is for one role only, so that stages may be meant for other machines.
    private let hasFixedRole: Bool

    package static let agent = "kairos-agent"
    static let prefix = "provider-kairos.bootstrap."
    private static let allRoles = ["master", "master/clusterinit", "master/ha", "worker"]

    init(_ mesh: CloudConfig.Mesh) {
        let role = mesh.role?.value ?? ""
        hasFixedRole = Self.allRoles.contains(role)
        (founder, joiner) =
            if role.hasPrefix("master") {
                (role, role)
            } else if mesh.hasSeveralMasters {
                ("master/clusterinit", "master/ha")
            } else {
                ("master", "master")
            }
    }

    /// The roles whose stages can run on machines that share this cloud-config's stages.
    var roles: [String] {
        Self.allRoles.filter { hasFixedRole || [founder, joiner, "worker"].contains($0) }
    }

    /// Whether `stage` is meant for the provider. Kairos' documentation also uses the prefix for
    /// stages such as `after.k3s-ready`, which a service in the operator's image runs.
    static func belongsToProvider(_ stage: String) -> Bool {
        stage.hasPrefix(prefix) && !stage.split(separator: ".").contains { $0.hasSuffix("-ready") }
    }

    /// Whether `stage` can run. Kairos also runs `NAME.before` and `NAME.after` for every stage.
    func includes(_ stage: String) -> Bool {
        ["before", "after"].contains { moment in
            roles.contains { role in
                ["", ".before", ".after"].contains {
                    stage == "\(Self.prefix)\(moment).\(role)\($0)"
                }
            }
        }
    }

    /// Shell scripts, by the name of their hook.
    package var hooks: [String: String] {
        var hooks: [String: String] = [:]
        for moment in ["before", "after"] {
            hooks["bootstrap.\(moment).server"] = Self.script(moment, founder, joiner)
            hooks["bootstrap.\(moment).agent"] = Self.script(moment, "worker", "worker")
        }
        return hooks
    }

    /// A hook is killed after a minute, and a stage has no time limit. So the stage runs in the background,
    /// once per boot, and the `before` hook fails until the stage has finished, which delays the start.
    /// As in provider-kairos, a stage that fails does not stop the bootstrap.
    private static func script(_ moment: String, _ founder: String, _ joiner: String) -> String {
        let start = """
            #!/bin/sh
            # Written by edgevpn-swift from the cloud-config.
            role=\(joiner)
            [ "$BOOTSTRAP_ACTION" != init ] || role=\(founder)
            stage=\(prefix)\(moment).$role
            state=$0.${role##*/}
            log=/var/log/kairos/bootstrap-stages.log
            mkdir -p "${log%/*}" && touch "$log" || log=/dev/null
            if mkdir "$state" 2>/dev/null; then
                umask 022
                {
                    HOME=/root \(agent) run-stage "$stage"
                    echo "$stage exited with status $?"
                    touch "$state/done"
                } </dev/null >>"$log" 2>&1 &
            fi

            """
        let wait = """
            for _ in $(seq 50); do
                [ ! -e "$state/done" ] || exit 0
                sleep 1
            done
            echo "the stage $stage is still running; see $log" >&2
            exit 1

            """
        return moment == "before" ? start + wait : start
    }
}
