import ClusterHost
import Daemon
import ProcessSupport
import Storage

/// `cluster undo-adoption`: returns this machine to its state before `cluster adopt`.
///
/// 1. Stop the node, and lock its state directory.
/// 2. Stop K3s and its pods, and remove the start gates and the node's settings.
/// 3. Exchange the data.
/// 4. Start the previous K3s service, and the node.
///
/// Every step can be repeated.
package struct AdoptionUndo {
    private let installation: Installation
    private let stateDirectory: String
    private let configDirectory: String
    private let k3s: K3sSettings
    private let undo: K3sTakeoverUndo
    private let manager: ServiceManager?

    /// - Parameters:
    ///   - root: empty for the running system.
    ///   - stateDirectory: `nil` for that of the installed node, as for the K3s directories.
    /// - Throws: if this machine has nothing to go back to.
    package init(root: String, stateDirectory: String?, k3sData: String?, k3sConfiguration: String?)
        throws(CommandFailure)
    {
        installation = Installation(root: root, layout: .local)
        let config = installation.config
        let state = stateDirectory ?? installation.stateDirectory
        let data = k3sData ?? config?.k3sDataDirectory
        self.stateDirectory = state
        configDirectory =
            k3sConfiguration ?? config?.k3sConfigDirectory
            ?? K3sSettings.defaultConfigDirectory
        let settings = K3sSettings(
            dataDirectory: root + (data ?? K3sSettings.defaultDataDirectory),
            configDirectory: root + configDirectory, interface: config?.interfaceName ?? "")
        k3s = root.isEmpty ? settings.onThisMachine(findsData: data == nil) : settings
        undo = K3sTakeoverUndo(k3s: k3s, directory: state + "/cluster")
        manager = root.isEmpty ? .present : nil
        do throws(HostFailure) {
            try undo.check()
        } catch {
            throw .operating(
                "cannot undo the adoption: \(error)",
                fix: "if the node uses other directories, pass --state-dir and --k3s-data-dir")
        }
    }

    /// The manager of the node's service; `nil` if the operator starts the node.
    private var nodeManager: ServiceManager? {
        stateDirectory == installation.stateDirectory && manager?.has(InstalledService.name) == true
            ? manager : nil
    }

    /// What ``perform()`` changes, one line each.
    package var plan: [String] {
        let data =
            undo.isDataRestored
            ? ["data: K3s already has its data from before the adoption"]
            : [
                "K3s: stops with all its pods, and starts again without the mesh's settings",
                "data: returns to the time of the adoption; later changes to the cluster's objects "
                    + "are kept in \(k3s.dataDirectory)/*\(K3sTakeoverUndo.suffix)",
                "volumes: keep their current contents",
            ]
        let restart = nodeManager == nil ? "" : "restarts, and "
        return data + ["the node: \(restart)leaves K3s alone until the next `cluster adopt`"]
    }

    /// - Returns: what has changed, and what the operator must still do.
    package func perform() throws(CommandFailure) -> [String] {
        let nodeManager = nodeManager
        nodeManager?.stop(InstalledService.name)
        let problems = try exchangeData()
        var lines = problems.map { "warning: \($0)" }
        lines.append("this machine has its K3s data from before the adoption")
        lines.append(try startK3s())
        try nodeManager?.start(InstalledService.name)
        return lines
    }

    private func exchangeData() throws(CommandFailure) -> [String] {
        let lock: StateDirectory
        do throws(StorageError) {
            lock = try StateDirectory(StateLocation(path: stateDirectory))
        } catch {
            guard case .locked = error else { throw .operating("\(error)", fix: error.fix) }
            throw .refused(
                "the node is still running, and nothing was changed",
                fix: "stop the node, then run the command again")
        }
        defer { withExtendedLifetime(lock) {} }
        do throws(HostFailure) {
            try undo.begin()
            installation.release(
                stateDirectory: stateDirectory, k3sConfiguration: configDirectory, report: { _ in })
            let problems = installation.root.isEmpty ? try undo.stopK3s() : []
            try undo.finish(generation: DatastoreLaunch.meshGeneration(in: stateDirectory))
            return problems
        } catch {
            throw .operating("\(error)", fix: "fix that error, then run the command again")
        }
    }

    private func startK3s() throws(CommandFailure) -> String {
        let unit = undo.unit
        // The service's flags are in those files.
        guard !ProviderLeftovers(root: installation.root).wereRenamed else {
            return "restore the files of provider-kairos, then enable the \(unit) service"
        }
        guard let manager, manager.has(unit) else {
            return "start K3s as you did before the adoption"
        }
        try manager.enable(unit)
        return "started \(unit); it becomes ready once most servers have gone back"
    }
}
