import ClusterModel
import MeshBase

/// Extra arguments and environment variables for k0s, from the operator or from a cloud-config:
///
///     /etc/k0s/k0scontroller.args, k0sworker.args    one `--flag=value` per line
///     /etc/k0s/k0scontroller.env, k0sworker.env      `NAME='value'`, read by a shell
package struct K0sRoleSettings: Sendable {
    private let directory: String

    package static let defaultDirectory = "/etc/k0s"

    package init(directory: String = K0sRoleSettings.defaultDirectory) {
        self.directory = directory
    }

    /// The name that k0s and Kairos give to the service of a role.
    package static func unit(_ role: DatastoreRole) -> String {
        role == .server ? "k0scontroller" : "k0sworker"
    }

    private func argumentFile(_ role: DatastoreRole) -> String {
        "\(directory)/\(Self.unit(role)).args"
    }

    func environmentFile(_ role: DatastoreRole) -> String {
        "\(directory)/\(Self.unit(role)).env"
    }

    /// Replaces the marked lines in a role's files, and keeps the operator's lines.
    ///
    /// - Parameter variables: `NAME='value'` each; may be secret.
    package func store(
        _ role: DatastoreRole, arguments: [String], variables: [String]
    ) throws(HostFailure) {
        try MarkedLines.write(arguments, into: argumentFile(role))
        try MarkedLines.write(variables, into: environmentFile(role))
    }

    func arguments(_ role: DatastoreRole) throws(HostFailure) -> [String] {
        guard fileExists(argumentFile(role)) else { return [] }
        return try readText(argumentFile(role)).split(whereSeparator: \.isNewline)
            .map { String($0.drop(while: \.isWhitespace)) }
            .filter { !$0.isEmpty && !$0.hasPrefix("#") }
    }

    /// Makes the service of a Kairos image use a role's files, for a k0s that the mesh does not manage.
    /// Neither file that this writes survives a reboot of Kairos; the provider writes it at each boot.
    package func configureService(_ role: DatastoreRole) throws(HostFailure) {
        guard let program = locateProgram("k0s") else { throw HostFailure("k0s is not installed") }
        let arguments = try arguments(role)
        let environment = environmentFile(role)
        guard fileExists("/run/systemd/system") else {
            // The service sets command_args itself, after OpenRC has read this file.
            let words = arguments.map(\.shellQuoted).joined(separator: " ")
            return try MarkedLines.write(
                [
                    "command_args_foreground=\(words.shellQuoted)",
                    "if [ -f \(environment) ]; then set -a; . \(environment); set +a; fi",
                ], into: "/etc/conf.d/\(Self.unit(role))")
        }
        let words = [program, role == .server ? "controller" : "worker"] + arguments
        let text = """
            # Written by edgevpn-swift; changes here are lost.
            [Service]
            EnvironmentFile=-\(environment)
            ExecStart=
            ExecStart=\(words.map(\.unitQuoted).joined(separator: " "))

            """
        try updateFile(
            "/run/systemd/system/\(Self.unit(role)).service.d/90-edgevpn.conf", Array(text.utf8))
    }

}
