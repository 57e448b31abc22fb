import ClusterModel
import MeshBase
import NetAddress

/// Returns an adopted machine to the K3s data that it had before, and keeps the mesh from taking
/// that K3s over again.
///
///     STATE/cluster.undoing    exists while the data is being moved; lists the directories to
///                              restore once the adopted cluster's data is out of their way
///     STATE/cluster.undone     the generation whose adoption no longer applies to this machine
package struct K3sTakeoverUndo {
    private let k3s: K3sSettings
    private let directory: String

    package static let suffix: String = ".after-adoption"
    static let interruption: String =
        "going back to the previous K3s has not finished; run `edgevpn-swift cluster undo-adoption`"

    /// - Parameter directory: `state-dir/cluster`
    package init(k3s: K3sSettings, directory: String) {
        self.k3s = k3s
        self.directory = directory
    }

    private var takeover: K3sTakeover { K3sTakeover(k3s: k3s, directory: directory) }
    private var marker: String { directory + ".undoing" }
    private var generationFile: String { directory + ".undone" }
    private var hasRecord: Bool { fileExists(HostPaths(directory: directory).record) }
    private var previousData: [String] {
        [takeover.previousData, takeover.previousAgentData].compactMap { $0 }
    }

    var isUnderWay: Bool { fileExists(marker) }

    /// The service that ran the data which is in place.
    package var unit: String {
        fileExists(k3s.writeAheadLog) || fileExists(k3s.sqlite) ? "k3s" : "k3s-agent"
    }

    // MARK: - Checks

    /// Whether an operator has copied the previous data back, while the state directory still
    /// describes the adopted cluster.
    ///
    /// The missing drop-in proves nothing, because `uninstall` also removes it from a member. The
    /// addresses with which K3s last ran decide.
    var wasDoneByHand: Bool {
        // A founder's copy of the previous data has no agent files until K3s has run on the mesh.
        guard takeover.keptNodeName != nil, !takeover.isUnderWay, !isUnderWay, !k3s.isManaged,
            fileExists(k3s.agentKubeconfig)
        else { return false }
        guard hasRecord else { return !previousData.isEmpty }
        guard let record = try? HostRecord(in: directory) else { return false }
        if fileExists(k3s.writeAheadLog) {
            // K3s writes this file at each start (pkg/daemons/executor/executor.go).
            let configuration = try? readText(k3s.serverDirectory + "/db/etcd/config")
            return configuration?.contains("//\(record.address):") == false
        }
        if fileExists(k3s.sqlite) { return true }
        guard let servers = try? readText(k3s.agentServersFile) else { return false }
        let entries = Set(servers.split { $0 == "\"" || $0 == "/" })
        return !record.endpoints.contains { entries.contains("\($0):\(K3sPlan.apiPort)") }
    }

    /// Whether the previous data is back already.
    package var isDataRestored: Bool {
        if takeover.keptNodeName != nil { return wasDoneByHand }
        return !isUnderWay && !hasRecord && fileExists(generationFile) && !k3s.foreignFiles.isEmpty
    }

    /// - Throws: if there is nothing to go back to.
    package func check() throws(HostFailure) {
        guard !isUnderWay, !takeover.isUnderWay, !isDataRestored else { return }
        guard takeover.keptNodeName != nil else {
            throw HostFailure("\(directory.parentPath) shows no adopted K3s on this machine")
        }
        guard !previousData.isEmpty else {
            throw HostFailure(
                "\(k3s.dataDirectory) no longer has the *\(K3sTakeover.suffix) directories")
        }
    }

    /// The mesh keeps ordering a takeover, because this K3s has the adopted cluster's CA.
    ///
    /// - Parameter generation: the mesh's current generation.
    /// - Throws: unless the order is newer than the adoption that was undone.
    func checkTakeover(in generation: UInt32) throws(HostFailure) {
        guard let undone = (try? readWord(generationFile)).flatMap({ UInt32($0) }),
            generation <= undone
        else { return }
        throw HostFailure(
            "this machine went back to its previous K3s; to adopt that K3s again, run "
                + "`edgevpn-swift cluster adopt` on one of its servers")
    }

    // MARK: - Steps

    /// From here on, neither the node nor the start gate runs K3s until ``finish(generation:)``.
    package func begin() throws(HostFailure) {
        guard !isUnderWay, !isDataRestored else { return }
        try writeFile(marker, [])
    }

    /// Stops the pods, and a K3s that no init system runs.
    ///
    /// - Returns: a message for each pod or mount that remains.
    package func stopK3s() throws(HostFailure) -> [String] {
        isUnderWay ? try takeover.stopK3s() : []
    }

    /// Exchanges the data, and ends this machine's membership of the adopted cluster.
    ///
    /// - Parameter generation: the mesh's current generation.
    package func finish(generation: UInt32) throws(HostFailure) {
        if isUnderWay { try restoreData() }
        if takeover.keptNodeName != nil {
            let undone = (try? HostRecord(in: directory))?.cluster.generation ?? generation
            try writeFile(generationFile, Array("\(undone)\n".utf8))
            try moveAside(directory, suffix: Self.suffix)
            removeFile(takeover.nameFile)
        }
        removeFile(marker)
    }

    private func restoreData() throws(HostFailure) {
        let data = K3sDataDirectory(path: k3s.dataDirectory)
        if try readText(marker).isEmpty {
            if takeover.isUnderWay { try takeover.moveData() }
            try data.moveClusterDataAside(suffix: Self.suffix, keepsImages: true)
            let names = previousData.map(\.fileName).joined(separator: "\n")
            try writeFile(marker, Array((names + "\n").utf8))
        }
        for name in try readText(marker).split(separator: "\n") {
            try data.restore(
                from: "\(data.path)/\(name)", to: "\(data.path)/\(name.prefix { $0 != "." })")
        }
    }
}

extension K3sTakeover {
    var undo: K3sTakeoverUndo { K3sTakeoverUndo(k3s: k3s, directory: directory) }
}
