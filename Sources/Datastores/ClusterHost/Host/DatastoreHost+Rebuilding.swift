import ClusterModel
import MeshBase

/// Begins a cluster with existing data: from a backup, or from a K3s that no node managed.
extension DatastoreHost {
    var seed: BackupSeed { BackupSeed(beside: paths.directory) }

    /// Puts the data in place, unless an earlier attempt has finished that.
    func loadData(from source: BootstrapSource, _ record: inout HostRecord) throws(HostFailure) {
        let marker = paths.directory + "/data-loaded"
        guard source != .empty, !fileExists(marker) || isMigrationPending(source) else { return }
        removeFile(marker)
        // No attempt has got as far as a proposal, and the operator may have corrected the settings.
        record.settings = nil
        if source == .backup {
            record.inheritedName = KubernetesSnapshot(path: seed.snapshot).nodeName(
                for: record.name)
        }
        try store(record)
        if source == .existing {
            try driver.loadAdoptedData(record)
        } else if fileExists(seed.snapshot) {
            try driver.load(seed, record)
            try seed.install(
                RebuildOrigin.fileName, at: "\(paths.directory)/\(RebuildOrigin.fileName)")
        } else {
            // An empty cluster would look like a successful rebuild.
            throw HostFailure(
                "the unpacked backup is missing; run `edgevpn-swift cluster restore` again")
        }
        try writeFile(marker, [])
    }

    func isMigrationPending(_ source: BootstrapSource) -> Bool {
        source == .existing && driver.takeover?.hasUnmigratedData == true
    }

    /// Deletes the Nodes that the data lists, so that their pods run elsewhere at once and their
    /// server slots are free. The agents of an adopted cluster keep theirs.
    func removeFormerNodes(from source: BootstrapSource, _ record: HostRecord) throws(HostFailure) {
        guard source != .empty, let api = driver.kubernetes(.server) else { return }
        try api.releaseReservation()
        if let name = record.inheritedName {
            try api.takeOverNode(name, for: record.name, at: record.address)
        }
        let former = try driver.nodes(record).filter {
            !driver.isOwn($0, record) && (source == .backup || $0.isServer)
        }
        try removeLost(former, record, reason: "it belongs to the previous cluster")
    }

    /// Stops a K3s that no node manages, and renames its data. ``inspect()`` continues after a crash.
    func adopt(isFounder: Bool) throws(HostFailure) {
        guard let takeover = driver.takeover else {
            throw HostFailure("only K3s can be adopted")
        }
        if !takeover.isUnderWay {
            try takeover.undo.checkTakeover(in: settings.meshGeneration())
            try takeover.begin(isFounder: isFounder)
        }
        let units = [driver.unit(.server), driver.unit(.agent)]
        try service.installStartGates(of: units)
        for unit in units where service.adopt(unit: unit) { service.stop() }
        for problem in try takeover.finish() { log("cleaning up after pods: \(problem)") }
        settings.inform(
            "took over the K3s on this machine; its previous data is in *\(K3sTakeover.suffix)")
    }

    /// Makes a K3s foreign again if an operator has put its previous data back by hand.
    ///
    /// - Throws: if `cluster undo-adoption` was interrupted, which leaves no usable data in place.
    func completeManualUndo() throws(HostFailure) {
        guard let undo = driver.takeover?.undo else { return }
        guard !undo.isUnderWay else { throw HostFailure(K3sTakeoverUndo.interruption) }
        guard undo.wasDoneByHand else { return }
        // OpenRC's gate scripts are in the directory that moves.
        try service.uninstallStartGates(of: [driver.unit(.server), driver.unit(.agent)])
        try undo.finish(generation: settings.meshGeneration())
        log(
            "K3s has its data from before the adoption, so the node no longer manages it; the "
                + "node's files are in \(paths.directory)\(K3sTakeoverUndo.suffix)")
    }

}
