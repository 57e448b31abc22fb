import ClusterModel
import Glibc
import Storage
import YAML

/// Role-specific K3s settings, for a machine whose role is assigned at run time:
///
///     CONFIG/config.server.yaml, CONFIG/config.agent.yaml    the operator's files
///     CONFIG/config.yaml.d/80-edgevpn-role.yaml              a link to one, set before each start
package struct K3sRoleSettings: Sendable {
    private let directory: String
    static let linkName = "80-edgevpn-role.yaml"

    /// - Parameter directory: K3s' configuration directory, normally /etc/rancher/k3s.
    package init(directory: String = K3sSettings.defaultConfigDirectory) {
        self.directory = directory
    }

    private func file(_ role: DatastoreRole) -> String {
        role == .server ? "config.server.yaml" : "config.agent.yaml"
    }

    /// Makes K3s read the file for `role`, if it exists, from its next start.
    ///
    /// - Parameter configFile: K3s' main configuration file, if it is not the default. K3s reads the
    ///   drop-ins of that file only.
    package func choose(_ role: DatastoreRole, configFile: String? = nil) throws(HostFailure) {
        let locations = (configFile ?? directory + "/config.yaml") + ".d"
        let link = locations + "/" + Self.linkName
        guard fileExists(directory + "/" + file(role)) else { return removeFile(link) }
        let target = (configFile == nil ? ".." : directory) + "/" + file(role)
        try makeDirectories(locations)
        let replacement = FileReplacement(of: link, mode: .atMost(0o777), sync: .skipped)
        do throws(FileSystemError) {
            try replacement.replace(withLinkTo: target)
        } catch {
            throw HostFailure("link \(link): \(error.reason)")
        }
    }

    /// Replaces the marked lines at the end of a role's configuration and environment files, and
    /// keeps the operator's lines. Empty lists remove the marked lines.
    ///
    /// - Parameters:
    ///   - settings: lines of YAML.
    ///   - variables: `NAME='value'` each; may be secret.
    package func store(
        _ role: DatastoreRole, settings: [String], variables: [String]
    ) throws(HostFailure) {
        try store(role, settings: settings)
        let unit = role == .server ? "k3s" : "k3s-agent"
        // The file that the K3s installer's service reads.
        let isOpenRC = fileExists("/run/openrc/softlevel")
        let environment = isOpenRC ? "\(directory)/\(unit).env" : "/etc/sysconfig/\(unit)"
        try MarkedLines.write(variables, into: environment) { $0.hasSuffix(OpenRCFiles.gateMark) }
    }

    /// Replaces the marked lines of a role's configuration file.
    package func store(_ role: DatastoreRole, settings: [String]) throws(HostFailure) {
        let path = directory + "/" + file(role)
        if !settings.isEmpty { try makeAppendable(path) }
        try MarkedLines.write(settings, into: path)
    }

    /// Converts a file to block style if K3s would not read lines that are appended to it, as with
    /// JSON, an indented file or a second document. The original is kept as `FILE.orig`.
    private func makeAppendable(_ path: String) throws(HostFailure) {
        guard fileExists(path) else { return }
        let own = MarkedLines.text(try readYAMLText(path), with: [])
        let probe = MarkedLines.text(try readText(path), with: ["appended: true"])
        guard let file = try? K3sConfigFile(parsing: own, path: path),
            (try? K3sConfigFile(parsing: probe, path: path))?.entries.last?.key != "appended"
        else { return }
        try writeFile(path + ".orig", try readFile(path))
        try writeFile(path, Array(file.entries.blockText.utf8))
    }
}
