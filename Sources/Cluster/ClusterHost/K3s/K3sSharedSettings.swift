import ClusterPlan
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

    func store(_ lines: [String]) throws(HostFailure) {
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
    /// - Parameter routesPods: whether every machine has routes to the pod networks.
    func configured(routesPods: Bool) throws(HostFailure) -> [String] {
        let (earlier, later) = try operatorFileTexts()
        let lines = K3sPlan.foundingSettings(inFiles: earlier + later, routesPods: routesPods)
        guard K3sPlan.settings(granted: Self.text(of: lines)) != nil else {
            throw HostFailure(
                "the settings in \(k3s.configDirectory) that all servers share must be printable "
                    + "ASCII and at most \(K3sPlan.settingsLimit) bytes; correct them there")
        }
        guard K3sClusterConfig(inFiles: lines).startsWithIPv4 else {
            throw HostFailure(
                "cluster-cidr and service-cidr in \(k3s.configDirectory) must start with an IPv4 "
                    + "network; for dual stack, list the IPv6 network second")
        }
        return lines
    }

    /// Returns this server's effective settings.
    func effectiveSettings() throws(HostFailure) -> [String] {
        K3sPlan.activeSettings(certified: try lines(), later: try operatorFileTexts().later)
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
        let (earlier, later) = try operatorFileTexts()
        let texts = try earlier + lines() + later
        if let key = K3sPlan.mismatchedKey(inFiles: texts, certified: try effectiveSettings()) {
            throw HostFailure(
                "`\(key)` in \(k3s.configDirectory) differs from the cluster's certified "
                    + "settings; remove the key, because all servers use the founder's value")
        }
    }

    /// Returns the contents of the files that K3s reads before and after the drop-in, in K3s'
    /// order.
    private func operatorFileTexts() throws(HostFailure) -> (earlier: [String], later: [String]) {
        let files = try k3s.operatorFiles()
        return (
            files.filter { !$0.overridesDropIn }.map(\.text),
            files.filter(\.overridesDropIn).map(\.text)
        )
    }
}
