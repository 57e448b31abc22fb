import Glibc
import MeshBase

/// The files that make K3s' OpenRC services run through the start gate:
///
///     STATE/cluster/gate-UNIT      queries the gate, then executes K3s
///     /etc/rancher/k3s/UNIT.env    a marked line that puts that script before K3s
///     /etc/conf.d/UNIT             the same line
///     /etc/init.d/UNIT             only for a role for which the K3s installer wrote no service
///
/// The line is in two files because neither is enough. Kairos discards /etc/conf.d at each reboot. The K3s
/// installer empties UNIT.env each time it runs, and distributions' own services do not read that file.
struct OpenRCFiles {
    /// The command that decides whether K3s may start, without the role.
    let gate: [String]
    /// Where the gate scripts are.
    let directory: String

    /// The end of the gate's line, which shares its marked block in UNIT.env with a cloud-config's variables.
    static let gateMark = "\(MarkedLines.mark) start gate"
    private static let services = "/etc/init.d"
    private static let generatedMark =
        "# Written by edgevpn-swift: the K3s installer creates a service for one role only."

    /// Written by the gate script: which process became K3s, and in which boot.
    func processFile(_ unit: String) -> String { "\(directory)/\(unit).pid" }

    func installGate(_ unit: String) throws(HostFailure) {
        let script = "\(directory)/gate-\(unit)"
        let role = unit.hasSuffix("-agent") ? ["--agent"] : []
        try Self.writeExecutable(
            script,
            """
            #!/bin/sh
            # Written by edgevpn-swift.
            \(UnitGate.tolerating(removalOf: gate + role).map(\.shellQuoted).joined(separator: " ")) || exit 3
            echo "$$ $(cat /proc/sys/kernel/random/boot_id)" >\(processFile(unit).shellQuoted)
            exec "$@"

            """, mode: 0o700)
        // OpenRC evaluates the variable once more, so the path is quoted twice.
        let known = "\"${supervise_daemon_args:-} \""
        // The script may disappear together with the binary.
        let line =
            "if \(UnitGate.isInstalledCondition(gate)); then "
            + "case \(known) in */gate-\(unit)*) ;; *) supervise_daemon_args=\(known)"
            + "\(script.shellQuoted.shellQuoted) ;; esac; fi \(Self.gateMark)"
        try MarkedLines.write([line], into: "/etc/conf.d/\(unit)")
        try MarkedLines.write([line], into: Self.environmentFile(unit)) {
            !$0.hasSuffix(Self.gateMark)
        }
    }

    /// Writes a service for `order`, unless the K3s installer or the operator has provided one.
    func provideService(_ order: ServiceSpec) throws(HostFailure) {
        let path = "\(Self.services)/\(order.unit)"
        guard !fileExists(path) || Self.isGenerated(path) else { return }
        let arguments = order.command.dropFirst().map(\.shellQuoted).joined(separator: " ")
        let own = Self.environmentFile(order.unit)
        let other = Self.environmentFile(Self.otherUnit(order.unit))
        try Self.writeExecutable(
            path,
            """
            #!/sbin/openrc-run
            \(Self.generatedMark)

            supervisor=supervise-daemon
            command=\(((order.command.first ?? "k3s").shellQuoted).shellQuoted)
            command_args=\(arguments.shellQuoted)
            output_log=/var/log/\(order.unit).log
            error_log=/var/log/\(order.unit).log
            pidfile=/run/\(order.unit).pid
            respawn_delay=5
            respawn_max=0

            depend() {
                want cgroups
                after net network-online
            }

            set -a
            [ ! -f /etc/environment ] || . /etc/environment
            # The installer saved the proxy settings for the other role.
            [ ! -f \(other) ] || eval "$(grep -Ei '^(CONTAINERD_)?(NO|HTTPS?)_PROXY=' \(other))"
            [ ! -f \(own) ] || . \(own)
            set +a

            """, mode: 0o755)
    }

    /// Stops and removes the services that ``provideService(_:)`` wrote.
    ///
    /// - Parameter root: the system's root without a trailing slash; empty for the running system.
    /// - Returns: the files that were removed.
    static func removeGeneratedServices(root: String) -> [String] {
        ["k3s", "k3s-agent"].compactMap { unit in
            let path = "\(root)\(services)/\(unit)"
            guard isGenerated(path) else { return nil }
            if root.isEmpty, let program = locateProgram("rc-service") {
                _ = runCommand([program, "--ifstarted", unit, "stop"], limit: 90_000)
            }
            removeFile("\(root)/etc/runlevels/default/\(unit)")
            removeFile(path)
            return path
        }
    }

    static func hasService(_ unit: String) -> Bool { fileExists("\(services)/\(unit)") }

    /// Returns the service of the other role: `k3s` for `k3s-agent`, and the reverse.
    static func otherUnit(_ unit: String) -> String {
        unit.hasSuffix("-agent") ? String(unit.dropLast("-agent".count)) : unit + "-agent"
    }

    /// The installer's services read this path whatever K3s' configuration directory is (K3s, install.sh).
    static func environmentFile(_ unit: String) -> String {
        "\(K3sSettings.defaultConfigDirectory)/\(unit).env"
    }

    private static func isGenerated(_ path: String) -> Bool {
        (try? readText(path))?.contains(generatedMark) ?? false
    }

    private static func writeExecutable(
        _ path: String, _ text: String, mode: mode_t
    ) throws(HostFailure) {
        try updateFile(path, Array(text.utf8))
        guard chmod(path, mode) == 0 else {
            throw HostFailure("chmod \(path): \(errnoText(errno))")
        }
    }
}
