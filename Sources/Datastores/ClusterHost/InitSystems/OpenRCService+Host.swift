import ClusterModel

extension OpenRCService {
    /// The gate script stays, because a running supervise-daemon uses it to restart K3s.
    package func uninstallStartGates(of units: [String]) throws(HostFailure) {
        for unit in units {
            _ = try MarkedLines.remove(from: "/etc/conf.d/\(unit)")
            try MarkedLines.write([], into: OpenRCFiles.environmentFile(unit)) {
                !$0.hasSuffix(OpenRCFiles.gateMark)
            }
        }
    }

    /// Reads the log that was written last: that of a supervised founder, or that of the installer's
    /// service (K3s v1.34, `create_openrc_service_file` in install.sh).
    package func exitCause(logFile: String) -> String {
        DatastoreLog.exitCause(in: readCrashOutput(latestLog(or: logFile))) ?? "no log"
    }

    package func latestOutput(logFile: String) -> String {
        readLogEnd(latestLog(or: logFile), limit: 1 << 15)
    }

    package func rotateLog() throws(HostFailure) {
        for unit in ["k3s", "k3s-agent"] { try LogRotation.rotate(service: unit) }
    }

    private func latestLog(or logFile: String) -> String {
        let logs = [logFile, "/var/log/k3s.log", "/var/log/k3s-agent.log"]
        return logs.max { modificationTime($0) < modificationTime($1) } ?? logFile
    }
}
