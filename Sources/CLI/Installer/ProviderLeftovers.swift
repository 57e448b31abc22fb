import ClusterHost
import Daemon
import Glibc
import HostNetwork
import LinuxIO
import ProcessSupport

/// What Kairos' own provider leaves on the persistent partitions (provider-kairos,
/// internal/provider/p2p.go and internal/role/p2p). Files are renamed, never deleted.
package struct ProviderLeftovers {
    /// Empty for the running system.
    private let root: String
    private let k3s: K3sSettings

    private static let suffix: String = ".provider-kairos"
    /// The operator creates one of these files to allow the previous cluster to stop.
    private static let adoptFile: String = "/oem/edgevpn-adopt-cluster"
    private static let replaceFile: String = "/oem/edgevpn-replace-cluster"
    /// Renamed last, so that an interrupted run is repeated.
    private static let marker: String = "/etc/systemd/system.conf.d/edgevpn-kairos.env"

    package init(root: String = "") {
        self.root = root
        let settings = K3sSettings(
            dataDirectory: root + K3sSettings.defaultDataDirectory,
            configDirectory: root + K3sSettings.defaultConfigDirectory, interface: "")
        k3s = root.isEmpty ? settings.onThisMachine(findsData: false) : settings
    }

    private var manager: ServiceManager? { root.isEmpty ? .present : nil }

    /// Whether ``remove(replacesK3s:)`` has renamed the provider's files.
    var wereRenamed: Bool { text(Self.marker + Self.suffix) != nil }

    /// - Parameter replacesK3s: whether the mesh is going to run a cluster on this machine.
    /// - Returns: a line for each change.
    /// - Throws: without changing anything, if that would stop a cluster without the operator's consent.
    package func remove(replacesK3s: Bool) throws(CommandFailure) -> [String] {
        guard text(Self.marker) != nil else { return [] }
        let replacesK3s = replacesK3s && !k3s.isManaged
        let hasConsent = [Self.adoptFile, Self.replaceFile].contains { text($0) != nil }
        guard !replacesK3s || k3s.foreignFiles.isEmpty || hasConsent else {
            throw .refused(
                "this machine is part of a cluster that provider-kairos set up",
                fix:
                    "create \(Self.adoptFile) to keep that cluster, or \(Self.replaceFile) to join a new, empty one, and reboot"
            )
        }
        do throws(HostFailure) {
            var lines = disable(["edgevpn@kairos", "edgevpn"])
            if replacesK3s { lines += try removeK3s() }
            lines += try removeDNS()
            return lines + (try rename([Self.marker]))
        } catch {
            throw .operating("\(error)", fix: "fix that error, then reboot")
        }
    }

    private func removeK3s() throws(HostFailure) -> [String] {
        let units = ["k3s", "k3s-agent"]
        var lines = disable(units)
        for unit in units {
            // These hold the previous cluster's flags, address and token.
            let override = "/etc/systemd/system/\(unit).service.d/override.conf"
            if text(override)?.contains("ExecStart=") == true { lines += try rename([override]) }
            lines += try rename([
                "/etc/sysconfig/\(unit)", "\(K3sSettings.defaultConfigDirectory)/\(unit).env",
            ])
        }
        manager?.reload()
        guard text(Self.adoptFile) == nil else {
            return lines + ["K3s keeps its data; run `edgevpn-swift cluster adopt` on one server"]
        }
        guard text(Self.replaceFile) != nil else { return lines }
        if root.isEmpty { stopK3sWorkloads(k3s) }
        try K3sDataDirectory(path: k3s.dataDirectory).moveClusterDataAside(suffix: Self.suffix)
        return lines + ["any previous K3s data is in \(k3s.dataDirectory)/*\(Self.suffix)"]
    }

    private func removeDNS() throws(HostFailure) -> [String] {
        var lines = try rename(["/oem/vpn_dns.yaml"])
        let resolved = "/etc/systemd/resolved.conf"
        guard text(resolved)?.split(separator: "\n") == ["[Resolve]", "DNS=127.0.0.1"] else {
            return lines
        }
        lines += try rename([resolved])
        guard manager == .systemd else { return lines + ["reboot to restore the DNS settings"] }
        unlink(ResolvConf.path)
        symlink(ResolvConf.uplinkPath, ResolvConf.path)
        try? manager?.start("systemd-resolved")
        return lines
    }

    private func disable(_ services: [String]) -> [String] {
        services.compactMap { service in
            if manager?.isStarted(service) == true { manager?.stop(service) }
            return disableService(service, root: root)
                ? "disabled the previous \(service) service" : nil
        }
    }

    private func rename(_ paths: [String]) throws(HostFailure) -> [String] {
        try paths.map { path throws(HostFailure) in try moveAside(root + path, suffix: Self.suffix)
        }
        .compactMap { $0.map { "kept a file of provider-kairos as \($0)" } }
    }

    private func text(_ path: String) -> String? { SystemFile.text(root + path) }
}
