import ClusterModel

/// Keeps an agent from exiting on the server-only keys in the operator's files.
struct K3sAgentSettings {
    let k3s: K3sSettings

    /// Cancels the keys of files that K3s reads after the node's drop-in. It exists only on an agent
    /// that has such keys.
    static let lateDropInName = "zz-edgevpn-agent.yaml"

    private var lateDropIn: String { k3s.dropInDirectory + "/" + Self.lateDropInName }

    /// Writes or removes the late drop-in, and returns the keys that the node's drop-in must cancel.
    func cancelServerKeys() throws(HostFailure) -> [String] {
        let (earlier, later) = try k3s.operatorFiles()
        let late = K3sPlan.serverOnlyKeys(in: K3sConfig(files: later))
        if late.isEmpty {
            removeLateDropIn()
        } else {
            let lines =
                ["# Written by edgevpn-swift; changes here are lost."] + late.map { "\($0): []" }
            try updateFile(lateDropIn, Array(lines.map { $0 + "\n" }.joined().utf8))
        }
        return K3sPlan.serverOnlyKeys(in: K3sConfig(files: earlier + later))
    }

    func removeLateDropIn() {
        removeFile(lateDropIn)
    }

    /// - Throws: if a server-only key is in a file that sorts even after the late drop-in.
    func check() throws(HostFailure) {
        for file in try k3s.operatorFiles().later where file.path > lateDropIn {
            guard let key = K3sPlan.serverOnlyKeys(in: file.config).first else { continue }
            throw HostFailure(
                "this machine is an agent, and only servers accept `\(key)`; remove that key from "
                    + "\(file.path), or rename the file so that it sorts before \(Self.lateDropInName)"
            )
        }
    }
}
