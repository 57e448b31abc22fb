import Glibc
import LinuxIO
import NetAddress

/// How this machine resolves names, for people who wonder why.
package struct ResolverReport: Codable, Hashable, Sendable {
    package var owner: ResolvConf.Owner
    /// Behind all symbolic links.
    package var path: String
    package var nameServers: [String]
    package var search: [String]
    package var hasResolvconf: Bool
    /// Whether the bus that systemd-resolved is reached by is there.
    package var hasMessageBus: Bool
    /// Whether ``resolvconfBackup`` is a copy of a node's file. The package then tried to replace
    /// resolv.conf while that file was mounted, which fails.
    package var blockedResolvconf: Bool?
    /// The addresses in Docker's configuration; `nil` without Docker's default bridge.
    package var dockerAddresses: [String]?

    package static let dockerConfigFile: String = "/etc/docker/daemon.json"

    /// Where Debian's resolvconf package saves resolv.conf before it replaces the file with a link.
    package static let resolvconfBackup = "/etc/resolvconf/resolv.conf.d/original"

    /// `nil` when there is no resolv.conf.
    package init?() {
        guard let file = ResolvConf.current else { return nil }
        owner = file.owner
        path = file.path
        nameServers = file.nameServers.map { "\($0)" }
        search = file.search
        hasResolvconf = ResolvconfRecord.program != nil
        hasMessageBus = (try? SystemBus()) != nil
        blockedResolvconf = SystemFile.text(Self.resolvconfBackup)?.hasPrefix(ResolvConf.marker)
        if if_nametoindex("docker0") != 0 {
            let strings = (SystemFile.text(Self.dockerConfigFile) ?? "").split(separator: "\"")
            dockerAddresses = strings.compactMap { IPAddress(String($0))?.description }
        }
    }
}
