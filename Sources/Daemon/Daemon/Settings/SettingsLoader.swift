import ClusterHost
import Configuration
import Glibc
import MeshBase
import MeshNode
import NetAddress
import ProcessSupport
import Storage

/// Reads the configuration for a process that is not allowed to.
package protocol ConfigReader: Sendable {
    func readFiles() throws(CommandFailure) -> SettingsLoader.Inputs
    /// Returns what ``SettingsLoader/addressRange(of:)`` would for the files as they are now.
    func readAddressRange() throws(CommandFailure) -> IPPrefix?
}

/// Reads the options of `up` from the stored values, the flags, the environment and the files.
package struct SettingsLoader: Sendable {
    let flags: [NodeOption: [String]]
    package let configFile: String?
    private let environment: [String: String]
    /// Read once, so that a reload does not rename the node after the machine was renamed.
    private let hostname: String = machineHostname()
    /// `nil` if this process reads the files itself.
    var reader: (any ConfigReader)?

    package init(
        flags: [NodeOption: [String]], configFile: String?,
        environment: [String: String] = ProcessInput.current.environment
    ) {
        self.flags = flags
        self.configFile = configFile
        self.environment = environment
    }

    /// The sources at one moment.
    package struct Inputs: Codable, Sendable {
        package var sources: ConfigSources
        var cloud: CloudConfigInput?
        /// The content of configuration files that are pipes, by path.
        var pipes: [String: String] = [:]

        /// Describes the files that look like drop-in files but are not read.
        var skippedFiles: [String] = []

        /// Whether the cluster's settings in the cloud-config could not be written at the start.
        var hasUnstoredSettings: Bool = false

        /// What ``sources`` lacks of the files' content.
        var revertedReload: UnconfirmedReload?

        /// Only a start needs more of the cloud-config than its presets.
        private enum CodingKeys: String, CodingKey {
            case sources, pipes, skippedFiles, hasUnstoredSettings
        }

        var paths: [String] { sources.files.map(\.path) }
    }

    /// Resolves the options without the stored values.
    package func resolve() throws(CommandFailure) -> DaemonOptions {
        warnAboutIgnoredVariables()
        return try resolve(readFiles().sources).options
    }

    package func resolve(_ sources: ConfigSources) throws(CommandFailure) -> ResolvedOptions {
        do throws(ConfigErrors) {
            return try ResolvedOptions(
                sources, machineHostname: hostname, datastores: Datastore.kinds)
        } catch {
            throw .invalid(error.problems)
        }
    }

    func warnAboutIgnoredVariables() {
        EdgeVPNCompatibility.warn(aboutIgnored: EnvironmentSettings(environment).idle)
    }

    /// Reads every source except the stored values.
    ///
    /// - Parameter previous: an earlier result, which supplies what can be read only once.
    package func readFiles(after previous: Inputs? = nil) throws(CommandFailure) -> Inputs {
        if let reader { return try reader.readFiles() }
        var inputs = Inputs(sources: ConfigSources(environment: environment, flags: flags))
        inputs.pipes = previous?.pipes ?? [:]
        var network: Setting?
        for (location, path) in [
            ("EDGEVPNCONFIG", environment["EDGEVPNCONFIG"]),
            (
                configFile == nil ? "EDGEVPN_CONFIG" : "--config",
                configFile ?? environment["EDGEVPN_CONFIG"]
            ),
        ] {
            guard let path, !path.isEmpty else { continue }
            let text = if let text = inputs.pipes[path] { text } else { try read(path, location) }
            if ConfigFiles.isSpecial(path) { inputs.pipes[path] = text }
            if let token = try EdgeVPNCompatibility.token(inFile: text, at: path) {
                network = Setting(option: .token, values: [token], path: path)
            } else {
                inputs.sources.files =
                    [ConfigFile(parsing: text, path: path)] + ConfigFiles.dropIns(of: path)
            }
        }
        if let locations = inputs.sources.settings[.cloudConfig] {
            inputs.cloud = try CloudConfigInput(locations)
        }
        inputs.sources.presets = inputs.cloud?.presets ?? [:]
        inputs.skippedFiles = inputs.paths.first.map(ConfigFiles.skippedDropIns) ?? []
        if let network { inputs.sources.presets[.token] = network }
        // A running node is about to follow these files.
        if previous != nil { BootFiles.flush(BootFiles.ofConfiguration(inputs)) }
        return inputs
    }

    /// Finds the state directory, even if other options are invalid.
    func stateLocation(_ inputs: Inputs) throws(CommandFailure) -> StateLocation {
        var chosen = inputs.sources.settings[.stateDirectory]?.values.last
        // Resolving reports a relative path.
        if chosen?.hasPrefix("/") == false { _ = try resolve(inputs.sources) }
        if let cloud = inputs.cloud, cloud.boot != .installed {
            chosen = CloudConfigInput.liveBootStateDirectory
        }
        do throws(StorageError) {
            return try StateLocation.find(chosen: chosen)
        } catch {
            throw CommandFailure(NodeServiceError.storage(error))
        }
    }

    /// Reads every source.
    func readAll() throws(CommandFailure) -> Inputs {
        var inputs = try readFiles()
        try addState(inDirectory: stateLocation(inputs).path, to: &inputs)
        return inputs
    }

    /// Adds the stored values, and reverts a reload that another machine has not confirmed.
    func addState(inDirectory path: String, to inputs: inout Inputs) throws(CommandFailure) {
        inputs.sources.stored = try StoredOptions(inDirectory: path)
        var sources = inputs.sources
        guard
            let reverted = OptionHistory(inDirectory: path)?.unconfirmedReload?.revert(
                in: &sources),
            (try? resolve(sources)) != nil
        else { return }
        (inputs.sources, inputs.revertedReload) = (sources, reverted)
    }

    func read(_ path: String, _ location: String) throws(CommandFailure) -> String {
        do throws(ReadFailure) {
            return try ConfigFiles.text(of: path)
        } catch {
            throw .usageError(
                location, "cannot read \(path): \(error.reason)", fix: "specify a readable file")
        }
    }

    /// Returns the IPv4 range of the token in `options`; `nil` if it comes from a pipe.
    package func addressRange(of options: DaemonOptions) throws(CommandFailure) -> IPPrefix? {
        if let reader { return try reader.readAddressRange() }
        guard options.tokenFile.map(ConfigFiles.isSpecial) != true else { return nil }
        return try readToken(options).ipv4Range
    }

    /// Reads the token from the configuration, or else from the systemd credential `edgevpn-token`
    /// (systemd.exec(5), LoadCredential=), or else from the installed file. systemd before 247 and
    /// some containers do not provide credentials.
    func readToken(_ config: DaemonOptions) throws(CommandFailure) -> NetworkToken {
        if let text = config.token { return try parseToken(text.text, path: "token") }
        if let file = config.tokenFile { return try parseToken(inFile: file, path: "token-file") }
        if let directory = environment["CREDENTIALS_DIRECTORY"] {
            let file = "\(directory)/edgevpn-token"
            if access(file, F_OK) == 0 { return try parseToken(inFile: file, path: file) }
        }
        if access(InstalledService.tokenFile, F_OK) == 0 {
            return try parseToken(
                inFile: InstalledService.tokenFile, path: InstalledService.tokenFile)
        }
        throw .usageError(
            "--token-file", "no token was provided",
            fix: "pass --token-file FILE or set EDGEVPN_TOKEN; to create a token, run "
                + "`edgevpn-swift token new --nodes 3 > token`")
    }
}

extension StoredOptions {
    /// Reads the stored values. A damaged file is an error, because it may have held a kill switch.
    init(inDirectory path: String, fileSystem: any FileSystem = LinuxFileSystem())
        throws(CommandFailure)
    {
        do throws(StorageError) {
            self.init(try OptionsFile.load(inDirectory: path, fileSystem: fileSystem))
        } catch {
            let command = "edgevpn-swift unset --all --state-dir \(path.shellWord)"
            let reset = "discard the values of `set` with `\(command)`"
            switch error {
            case .corrupt:
                throw .operating(
                    "\(error)", fix: "restore the file from a backup, or \(reset)",
                    discardCommand: command)
            case .newerVersion: throw .operating("\(error)", fix: "\(error.fix), or \(reset)")
            default: throw .operating("\(error)", fix: error.fix)
            }
        }
    }
}
