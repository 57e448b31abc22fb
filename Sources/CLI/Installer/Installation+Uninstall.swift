import ClusterHost
import Configuration
import Daemon
import Glibc
import HostNetwork
import LinuxIO
import ProcessSupport

extension Installation {
    /// Stops the service, removes the installed files, and prints what was removed and what was left.
    package func uninstall() throws {
        if layout == .package {
            removeProvider()
            release()
            _ = try cleanHost()
            // dpkg may go on to purge the token.
            if getenv("DPKG_MAINTSCRIPT_NAME") == nil { reportToken() }
            return
        }
        try checkPackage()
        let state = stateDirectory
        guard isPresent else {
            if try cleanHost() { return reportToken() }
            throw CommandFailure.operating(
                "no installation found",
                fix: "if you passed --root to `install`, pass the same directory")
        }
        if root.isEmpty { ServiceManager.present?.stop(InstalledService.name) }
        release()
        _ = try cleanHost()
        let kept = try remove()
        if root.isEmpty { ServiceManager.present?.reload() }
        print("removed the installed files")
        for path in kept { print("left: \(path), which is not empty") }
        reportToken()
        if access(state, F_OK) == 0 {
            print("left: \(state), which holds the node's identity and the datastore's data")
        }
    }

    private func reportToken() {
        let path = "\(root)\(InstalledService.tokenFile)"
        guard access(path, F_OK) == 0 else { return }
        print("left: \(path), which lets any machine join the mesh; delete it unless you need it")
    }

    /// Removes what a node left in the kernel. Returns whether there was anything.
    private func cleanHost() throws(CommandFailure) -> Bool {
        guard root.isEmpty else { return false }
        unlink(InstalledService.failureFile)
        let result: HostCleanup.Result
        do throws(NetlinkError) {
            let config = self.config ?? DaemonOptions(hostname: "")
            result = try HostCleanup.removeLeftovers(of: config.interfaceName)
        } catch {
            throw .operating("\(error)", fix: "run this command with CAP_NET_ADMIN")
        }
        for name in result.cleaned { print("removed the routes and firewall rules of \(name)") }
        for name in result.running { print("left: \(name), which a running process uses") }
        for failure in result.failures { printError("warning: \(failure.message)") }
        return !result.cleaned.isEmpty
    }

    private func release() {
        release(
            stateDirectory: stateDirectory,
            k3sConfiguration: config?.k3sConfigDirectory ?? K3sSettings.defaultConfigDirectory
        ) { print($0) }
    }

    /// Stops and disables the datastore, and removes its dependency on the node.
    ///
    /// - Parameter k3sConfiguration: K3s' configuration directory, without ``root``.
    func release(stateDirectory: String, k3sConfiguration: String, report: (String) -> Void) {
        let manager = root.isEmpty ? ServiceManager.present : nil
        // Before the gates are removed, so that no interruption leaves an enabled service without one.
        for service in gatedServices(root: root) {
            let wasEnabled = disableService(service, root: root)
            // Both roles have a gate, but usually only one has a service.
            if let manager, manager.has(service) || manager.isStarted(service) {
                manager.stop(service)
            }
            if wasEnabled {
                report("disabled \(service), which could start a separate cluster without the mesh")
            }
        }
        if root.isEmpty,
            stopDatastore(stateDirectory: stateDirectory)
        {
            report("stopped the datastore and kept its data")
        }
        let (files, failures) = removeStartGates(root: root, k3sConfiguration: k3sConfiguration)
        for file in files { report("removed the mesh's settings from \(file)") }
        for (file, cause) in failures.sorted(by: <) {
            report(
                "cannot remove the mesh's settings from \(file) (\(cause)); remove them yourself")
        }
    }
}
