import ClusterModel
import LinuxIO

/// The configuration that K3s runs with: its service's variables, then its files, then its service's
/// flags. Everything that depends on what the operator has configured reads it here.
extension K3sSettings {
    /// Makes these settings take the machine's services and processes into account.
    ///
    /// - Parameter findsData: whether to use the data directory that K3s is configured with.
    package func onThisMachine(findsData: Bool) -> K3sSettings {
        var settings = self
        settings.launches = { [program] in K3sLaunch.installed(program: program) }
        if findsData { settings.dataDirectory = settings.configuredDataDirectory }
        return settings
    }

    /// The data directory that K3s is configured with, or else ``dataDirectory``.
    package var configuredDataDirectory: String {
        guard isManaged else {
            // No role is chosen yet, so K3s reads neither file.
            let roles = ["agent", "server"].map { "\(configDirectory)/config.\($0).yaml" }
            return dataDirectories(of: launches()).first
                ?? K3sConfig(readableAmong: roles).dataDirectory ?? dataDirectory
        }
        let last = K3sConfig(readableAmong: [dropIn]).dataDirectory ?? dataDirectory
        let services = services
        let configured = dataDirectories(of: services).first ?? dataDirectory
        guard fileExists(last + "/agent") else { return configured }
        // The data counts: a unit that runs the other role has lost its flags, and a new flag must
        // not make a member look empty.
        let hasFlag = services.contains {
            $0.configuration(files: K3sConfig()).dataDirectory != nil
        }
        return hasFlag && fileExists(configured + "/agent") ? configured : last
    }

    /// The services through which the node may start K3s.
    var services: [K3sLaunch] {
        processManager == .supervise ? [] : launches().filter { $0.unit != nil }
    }

    private func dataDirectories(of launches: [K3sLaunch]) -> [String] {
        (launches.map(configuration) + [configuration(nil)]).compactMap(\.dataDirectory)
    }

    /// Returns the values of `key`; `nil` if the operator has not set it.
    func operatorItems(of key: String) -> [String]? {
        (services.map(configuration) + [configuration(nil)]).compactMap { $0[key] }.first
    }

    /// The operator's configuration, with the flags of the service that runs K3s.
    var operatorConfiguration: K3sConfig { configuration(services.first) }

    /// Leaves out the node's own drop-ins, and files that cannot be read.
    private func configuration(_ launch: K3sLaunch?) -> K3sConfig {
        let files = K3sConfig(readableAmong: operatorPaths(launch?.configFile ?? mainConfiguration))
        return launch?.configuration(files: files) ?? files
    }

    /// The files that show a K3s server or agent that no node configured. A node writes its drop-in
    /// before it first starts K3s, and removes the drop-in only together with K3s' data.
    package var foreignFiles: [String] {
        guard !isManaged else { return [] }
        return Set(dataDirectories(of: launches()) + [dataDirectory]).sorted().flatMap {
            directory in
            var other = self
            other.dataDirectory = directory
            return [other.writeAheadLog, other.sqlite, other.serverToken, other.agentKubeconfig]
        }.filter(fileExists)
    }

    /// Whether a K3s that no node configured has data on this machine or is running, wherever its
    /// data is.
    package var isForeign: Bool {
        !isManaged && (launches().contains(where: \.isRunning) || !foreignFiles.isEmpty)
    }

    /// - Throws: if the service would ignore the node's drop-in, or use data that the node does not
    ///   see. Such a K3s could bootstrap a second cluster.
    package func checkService(_ unit: String) throws(HostFailure) {
        let services = services
        guard let service = services.first(where: { $0.unit == unit }) ?? services.first,
            let name = service.unit
        else { return }
        if let file = service.configFile, !isSamePath(file, mainConfiguration) {
            throw HostFailure(
                "the service \(name) reads \(file), but the node configures K3s in "
                    + "\(configDirectory); move the settings to \(mainConfiguration), and remove "
                    + "--config or K3S_CONFIG_FILE from the service")
        }
        // The drop-in has the key only for a directory other than the default.
        let own = K3sConfig(
            key: "data-dir+", items: [dataDirectory].filter { $0 != Self.defaultDataDirectory })
        let files = K3sConfig(merging: [configuration(nil), own])
        if let used = service.configuration(files: files).dataDirectory,
            !isSamePath(used, dataDirectory)
        {
            throw HostFailure(
                "the service \(name) has the data directory \(used), but the node uses "
                    + "\(dataDirectory); move any data to \(used), remove the node's k3s-data-dir "
                    + "option if it is set, and restart the node")
        }
    }

    /// - Throws: if a flag of the service overrides a key that the node sets in its drop-in.
    package func checkFlags(of unit: String) throws(HostFailure) {
        guard let service = services.first(where: { $0.unit == unit }) else { return }
        let flags = K3sAdoption.conflictingFlags(in: service.arguments.joined(separator: " "))
        guard !flags.isEmpty else { return }
        throw HostFailure("\(unit) has " + flags.map { "--\($0)" }.joined(separator: ", "))
    }

    private func isSamePath(_ first: String, _ second: String) -> Bool {
        let resolved = [first, second].map { (SystemFile.realPath($0) ?? $0).split(separator: "/") }
        return resolved.first == resolved.last
    }
}

extension K3sConfig {
    /// An absolute path without a trailing slash. Services run in the root directory.
    fileprivate var dataDirectory: String? {
        self["data-dir"]?.last.map { "/" + $0.split(separator: "/").joined(separator: "/") }
    }
}
