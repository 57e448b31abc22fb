import Configuration
import Glibc
import Logging
import MeshNode
import ProcessSupport
import Storage

/// What a node starts with.
package struct StartSettings: Sendable {
    /// The resolved options, adapted to this machine and this boot.
    package var config: DaemonOptions
    package let token: NetworkToken
    package internal(set) var loader: SettingsLoader
    package internal(set) var inputs: SettingsLoader.Inputs
    var resolved: ResolvedOptions

    func effective(policy: [String: [String]], _ history: OptionHistory) -> EffectiveOptions {
        // After a restart within the process, `resolved` is what the previous node ran with.
        let own = (try? loader.resolve(inputs.sources)) ?? resolved
        return EffectiveOptions(own, from: inputs.sources, policy: policy).applying(
            history, usesFallback: false)
    }

    /// Returns the options that hold from the first packet; `nil` if they equal ``config``.
    func options(policy: [String: [String]], in directory: StateDirectory, logger: Logger)
        -> DaemonOptions?
    {
        let history = OptionHistory(in: directory) ?? OptionHistory()
        let desired = effective(policy: policy, history).resolved
        guard !desired.differences(from: resolved).isEmpty else { return nil }
        let active = resolved.following(desired, except: .hostname)
        guard !active.differences(from: resolved).isEmpty else { return nil }
        var shared = logger
        shared.logLevel = active.options.logLevel
        return active.options
    }
}

extension SettingsLoader {
    /// Creates the loader of `up`. Without a token or a configuration of its own, it reads the
    /// installed token, and the installed configuration belongs to that token.
    package static func forStart(
        flags: [NodeOption: [String]], configFile: String?,
        environment: [String: String] = ProcessInput.current.environment,
        isReadable: (String) -> Bool = { access($0, R_OK) == 0 }
    ) -> SettingsLoader {
        let given = ConfigSources(environment: environment, flags: flags).settings
        let credential = environment["CREDENTIALS_DIRECTORY"].map { "\($0)/edgevpn-token" }
        let usesInstalled =
            [NodeOption.token, .tokenFile, .cloudConfig].allSatisfy { given[$0] == nil }
            && ["EDGEVPN_CONFIG", "EDGEVPNCONFIG"].allSatisfy { environment[$0]?.isEmpty != false }
            && credential.map(isReadable) != true
            && [InstalledService.tokenFile, InstalledService.configFile].allSatisfy(isReadable)
        return SettingsLoader(
            flags: flags,
            configFile: configFile ?? (usesInstalled ? InstalledService.configFile : nil),
            environment: environment)
    }

    /// Whether this is the installed service, or `up` with its files.
    package var usesInstalledFiles: Bool {
        configFile == InstalledService.configFile
            || flags[.tokenFile] == [InstalledService.tokenFile]
    }

    /// Returns the options and the token to start a node with. Waits for a state directory whose
    /// disk is not mounted yet, because it holds the stored values.
    ///
    /// - Parameter whileWaiting: called every second of that wait, with its length so far.
    package func prepareStart(
        recordingIn record: StartRecord? = nil, whileWaiting: (Duration) -> Void = { _ in }
    ) async throws -> StartSettings {
        var inputs = try readFiles()
        ProcessLog.selectFormat(from: inputs.sources)
        warnAboutIgnoredVariables()
        let location = try stateLocation(inputs)
        try await waitUntilMounted(location, record, whileWaiting)
        do throws(CommandFailure) {
            try addState(inDirectory: location.path, to: &inputs)
        } catch {
            // A directory of another user has a more useful error.
            do throws(StorageError) {
                _ = try StateDirectory(location)
            } catch {
                throw CommandFailure(NodeServiceError.storage(error))
            }
            throw error
        }
        ProcessLog.selectFormat(from: inputs.sources)
        let resolved = try resolve(inputs.sources)
        var config = resolved.options
        // A warning may explain why there is no token.
        inputs.cloud?.warn()
        var token = try readToken(config)
        if let cloud = inputs.cloud {
            cloud.restrictForLiveBoot(&config)
            if cloud.boot != .installed { token = token.grown() }
            // The datastore's check reports this, and tries again.
            inputs.hasUnstoredSettings = (try? cloud.storeSettings(for: config)) == nil
            config.httpProxy = cloud.settings.httpProxy
        } else if let configFile {
            config.httpProxy = try HTTPProxyFile(nextTo: configFile).load()
        }
        if let problem = StartCheck(resolved).addressProblem(token.ipv4Range) {
            throw CommandFailure.invalid([problem])
        }
        if config.interfaceName != nil, geteuid() != 0 {
            throw CommandFailure.operating(
                "creating a TUN interface requires root",
                fix:
                    "run as root, or pass --interface none --proxy 127.0.0.1:1080 to reach "
                    + "the mesh through a proxy"
            )
        }
        // Both need root, which a sandboxed node gives up.
        let launch = DatastoreLaunch(
            config, mesh: .init(config, token: token), stateDirectory: location.path)
        config.servesClusterOnLAN = launch.servesLAN
        config.datastorePaths = launch.dataPaths
        if config.api == DaemonOptions.defaultAPI { config.api = DefaultAPIAddress.forNode }
        if let file = config.proxy.loginFile {
            let text = try read(file, "--proxy-login")
            config.proxy.login = RedactedText(
                text.split(whereSeparator: \.isNewline).first.map(String.init) ?? "")
        }
        BootFiles.flush(
            BootFiles.ofConfiguration(inputs) + (usesInstalledFiles ? BootFiles.ofService : []))
        for note in notes(inputs, resolved) { ProcessLog.log(.warning, "\(note)") }
        return StartSettings(
            config: config, token: token, loader: self, inputs: inputs, resolved: resolved)
    }

    /// Describes values and files that have no effect.
    func notes(_ inputs: Inputs, _ resolved: ResolvedOptions) -> [String] {
        resolved.notes(on: inputs.sources)
            + inputs.skippedFiles.map { ConfigFiles.finding(aboutSkipped: $0).message }
            + [inputs.revertedReload?.finding.message].compactMap { $0 }
    }

    private func waitUntilMounted(
        _ location: StateLocation, _ record: StartRecord?, _ report: (Duration) -> Void
    ) async throws {
        guard let marker = location.marker, (try? location.exists()) == false else { return }
        let problem = StorageError.notMountedYet(path: location.path, marker: marker)
        ProcessLog.log(.warning, "\(problem); waiting")
        record?.note(NodeServiceError.storage(problem))
        defer { record?.clear() }
        let begin = ContinuousClock.now
        while (try? location.exists()) == false {
            report(ContinuousClock.now - begin)
            try await Task.sleep(for: .seconds(1))
        }
    }
}
