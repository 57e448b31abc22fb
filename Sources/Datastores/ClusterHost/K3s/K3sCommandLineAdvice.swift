import ClusterModel

/// The node overrides these with the mesh's values, so they would have no effect in config.yaml.
private let addressFlags: Set<String> = ["node-ip", "advertise-address", "flannel-iface"]

/// Returns how to change the command line of a K3s service before an adoption, or `nil` if it can
/// stay.
package func commandLineAdvice(for commandLine: String, manager: K3sSettings.ProcessManager)
    -> String?
{
    let edits = K3sAdoption.conflictingFlags(in: commandLine).map {
        addressFlags.contains($0) ? "remove `--\($0)`" : "move `--\($0)` to config.yaml"
    }
    guard !edits.isEmpty else { return nil }
    // Until the reload, systemd reports the previous command line.
    let reload = manager == .systemd ? ["then run `systemctl daemon-reload`"] : []
    return "edit the command line of the K3s service: " + (edits + reload).joined(separator: ", ")
}
