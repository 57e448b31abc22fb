import ClusterModel
import MeshBase

/// The K3s settings that all servers share. Compares those certified with READY to those that the
/// operator's files on this machine would apply.
struct K3sSharedSettings {
    let k3s: K3sSettings
    /// `state-dir/cluster/settings`: the founder's settings, one per line, as received in the
    /// grant.
    let file: String

    init(k3s: K3sSettings, directory: String) {
        self.k3s = k3s
        file = directory + "/settings"
    }

    /// Exists once this server's files have matched the certified settings. Until then, the cluster
    /// may depend on ``K3sConfigFile/irregularKeys`` that an earlier release did not certify.
    private var verifiedMarker: String { file + "-verified" }

    func store(_ lines: [String]) throws(HostFailure) {
        removeFile(verifiedMarker)
        try writeFile(file, Array(Self.text(of: lines).utf8))
    }

    private static func text(of lines: [String]) -> String { lines.map { $0 + "\n" }.joined() }

    func text() throws(HostFailure) -> String { try readText(file) }

    func lines() throws(HostFailure) -> [String] {
        guard let lines = K3sPlan.settings(granted: try text()) else {
            throw HostFailure("\(file) contains keys other than K3s' critical settings")
        }
        return lines
    }

    func hash() throws(HostFailure) -> Bytes32 { K3sPlan.hash(ofSettings: try text()) }

    /// Returns the settings that the operator configured before the bootstrap, excluding the
    /// drop-in.
    ///
    /// - Parameter routesPods: `false` for an adopted K3s, which keeps its backend.
    func configured(routesPods: Bool) throws(HostFailure) -> [String] {
        let (earlier, later) = try k3s.operatorFiles()
        let config = K3sConfig(files: earlier + later)
        let lines = K3sPlan.bootstrapSettings(in: config, routesPods: routesPods)
        guard K3sPlan.settings(granted: Self.text(of: lines)) != nil else {
            throw HostFailure(
                "the settings in \(k3s.configDirectory) that all servers share must be printable "
                    + "ASCII and at most \(K3sPlan.settingsLimit) bytes; correct them there")
        }
        guard K3sClusterConfig(config).startsWithIPv4 else {
            throw HostFailure(
                "cluster-cidr and service-cidr in \(k3s.configDirectory) must start with an IPv4 "
                    + "network; for dual stack, list the IPv6 network second")
        }
        return lines
    }

    /// - Throws: if this server would start with settings other than the certified ones. Records
    ///   from releases that did not certify settings always pass.
    func check(_ record: HostRecord) throws(HostFailure) {
        guard record.role == .server, let certified = record.settings else { return }
        guard try hash() == certified else {
            throw HostFailure(
                "\(file) does not match the cluster's certified settings; copy the file from "
                    + "another server")
        }
        try checkOperatorFiles(verifies: record.phase == .server || record.phase == .bootstrapping)
    }

    /// - Parameter verifies: whether a match ends the exemption of irregular keys.
    func checkOperatorFiles(verifies: Bool = false) throws(HostFailure) {
        let (earlier, later) = try k3s.operatorFiles()
        let shared = try certifiedFile()
        let mismatched = K3sPlan.mismatchedKeys(
            in: K3sConfig(files: earlier + [shared] + later),
            certified: K3sPlan.activeSettings(
                certified: shared.config, later: K3sConfig(files: later)))
        if mismatched.isEmpty, verifies { _ = try? updateFile(verifiedMarker, []) }
        let exempt = fileExists(verifiedMarker) ? [] : (earlier + later).flatMap(\.irregularKeys)
        if let key = mismatched.first(where: { !exempt.contains($0) }) {
            throw HostFailure(
                "`\(key)` in \(k3s.configDirectory) differs from the cluster's certified "
                    + "settings; remove the key, because all servers use the founder's value")
        }
    }

    private func certifiedFile() throws(HostFailure) -> K3sConfigFile {
        try K3sConfigFile(parsing: Self.text(of: try lines()), path: file)
    }
}
