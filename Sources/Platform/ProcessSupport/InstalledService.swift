/// The name and the files of the service that `install` and the packages set up.
package enum InstalledService {
    package static let name: String = "edgevpn-swift"
    package static let tokenFile: String = "/etc/edgevpn/token"
    package static let configFile: String = "/etc/edgevpn/config.yaml"
    /// Why the node last failed in this boot.
    package static let failureFile: String = "/run/edgevpn-swift.failure"
    /// Used under OpenRC; systemd has its journal.
    package static let logFile: String = "/var/log/edgevpn-swift.log"
}
