import Configuration
import LinuxIO
import MeshBase
import MeshNode
import NetAddress
import PortForwarding

/// Starts the parts that the tunnel does not need; see ``MissingParts``.
extension NodeService {
    /// Reports why this machine cannot run its datastore, until `check` returns `nil`.
    package func awaitDatastore(_ problem: Diagnostic, check: @escaping MissingParts.Attempt) {
        runtime.missingParts.note(.datastore, problem) { [executor, runtime] in
            let problem = await check()
            executor.setObstacle(problem?.text)
            if problem == nil { await runtime.noteDatastoreRunnable() }
            return problem
        }
    }

    static func openListeners(of proxy: MeshProxy, _ parts: MissingParts) {
        var wanted: [(SocketAddress, PortForward?)] = proxy.options.forwards.map { ($0.listen, $0) }
        if let address = proxy.options.address { wanted.append((address, nil)) }
        for (address, forward) in wanted {
            let attempt: @Sendable () -> Diagnostic? = { [weak proxy] in
                do throws(SystemCallError) {
                    try proxy?.listen(on: address, for: forward)
                    return nil
                } catch {
                    let option = forward == nil ? "proxy" : "forward"
                    return Diagnostic(
                        .proxyUnavailable, "--\(option) is unavailable: \(error)",
                        remedy: .freeing(address, option: option))
                }
            }
            parts.note(.proxy(address), attempt(), retry: attempt)
        }
    }

    /// A replay needs the log from the start, so a failure is not retried.
    static func openBootstrapLog(
        _ path: String?, _ privileges: any NodePrivileges, _ parts: MissingParts
    ) -> BootstrapLogFile {
        guard let path else { return BootstrapLogFile() }
        do throws(SystemCallError) {
            return BootstrapLogFile(path, descriptor: try privileges.createBootstrapLog(path))
        } catch {
            let repair: Remedy.Action =
                error.isMissing
                ? .shell("mkdir -p \(path.parentPath.shellWord)")
                : .manual("choose a writable file with --bootstrap-log")
            parts.note(
                .bootstrapLog,
                Diagnostic(
                    .bootstrapLogUnavailable, "cannot write the bootstrap log: \(error)",
                    remedy: Remedy(repair).then(.restartNode())))
            return BootstrapLogFile()
        }
    }
}

extension NodeRuntime {
    fileprivate func noteDatastoreRunnable() {
        step(.datastoreRunnable(true))
        publish()
    }
}
