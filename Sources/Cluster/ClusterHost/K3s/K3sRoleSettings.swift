import ClusterPlan
import Glibc

/// What only servers, or only agents, of K3s are told on a machine that learns late which it is:
///
///     CONFIG/config.server.yaml, CONFIG/config.agent.yaml            the operator's
///     CONFIG/config.yaml.d/80-edgevpn-role.yaml -> the one of both   made before each start
package struct K3sRoleSettings: Sendable {
    private let directory: String
    static let linkName = "80-edgevpn-role.yaml"

    /// - Parameter directory: K3s' own, /etc/rancher/k3s.
    package init(directory: String = K3sSettings.defaultConfigDirectory) {
        self.directory = directory
    }

    private func file(_ role: DatastoreRole) -> String {
        role == .server ? "config.server.yaml" : "config.agent.yaml"
    }

    /// Makes K3s read the file of `role` from its next start on, if there is one.
    package func choose(_ role: DatastoreRole) throws(HostFailure) {
        let places = directory + "/config.yaml.d"
        let link = places + "/" + Self.linkName
        guard fileExists(directory + "/" + file(role)) else { return removeFile(link) }
        let draft = link + ".new"
        try makeDirectories(places)
        removeFile(draft)
        guard symlink("../" + file(role), draft) == 0, rename(draft, link) == 0 else {
            throw HostFailure("link \(link): \(errnoText(errno))")
        }
    }

    /// Puts lines into the files of K3s' configuration and of its service's environment, behind what the
    /// operator has there. Without any, those of an earlier time go.
    ///
    /// - Parameters:
    ///   - settings: lines of YAML.
    ///   - variables: `NAME='value'` each; may be secret.
    package func store(
        _ role: DatastoreRole, settings: [String], variables: [String]
    ) throws(HostFailure) {
        try MarkedLines.write(settings, into: directory + "/" + file(role))
        let unit = role == .server ? "k3s" : "k3s-agent"
        // Where the installer's service looks for them.
        let isOpenRC = fileExists("/run/openrc/softlevel")
        let environment = isOpenRC ? "\(directory)/\(unit).env" : "/etc/sysconfig/\(unit)"
        try MarkedLines.write(variables, into: environment) { $0.hasSuffix(OpenRCFiles.gateMark) }
    }
}
