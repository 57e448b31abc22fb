import LinuxIO

/// Runs a command that only reads from systemd, up to three times while it times out. A timeout
/// would look like a missing unit, and K3s would then get no start gate.
package func querySystemd(_ command: [String]) -> CommandOutput {
    var result = runCommand(command, limit: SystemdScope.limit)
    for _ in 0..<2 where result.isSystemdSlow {
        result = runCommand(command, limit: SystemdScope.limit)
    }
    return result
}

extension CommandOutput {
    /// systemd's tools also have a timeout of their own.
    var isSystemdSlow: Bool { timedOut || errors.contains("timed out") }
}
