import ClusterHost
import LinuxIO

/// The K3s directories, for commands that read local files.
package struct K3sDirectories {
    package var dataDirectory: String?
    package var configDirectory: String?

    package init(dataDirectory: String? = nil, configDirectory: String? = nil) {
        self.dataDirectory = dataDirectory
        self.configDirectory = configDirectory
    }

    package var settings: K3sSettings {
        K3sSettings(
            dataDirectory: dataDirectory ?? K3sSettings.defaultDataDirectory,
            configDirectory: configDirectory ?? K3sSettings.defaultConfigDirectory,
            interface: ""
        ).onThisMachine(findsData: dataDirectory == nil)
    }

    /// Returns the command that the K3s service runs before it starts.
    func gate(stateDirectory: String?) -> [String] {
        let ownProgram = SystemFile.realPath("/proc/self/exe") ?? "edgevpn-swift"
        var words = [ownProgram, "cluster", "may-start"]
        if let stateDirectory { words += ["--state-dir", stateDirectory] }
        if let dataDirectory { words += ["--k3s-data-dir", dataDirectory] }
        if let configDirectory { words += ["--k3s-config-dir", configDirectory] }
        return words
    }
}
