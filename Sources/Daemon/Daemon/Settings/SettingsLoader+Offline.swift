import Configuration
import Glibc
import MeshBase
import MeshNode
import NetAddress
import Operations
import ProcessSupport
import Storage

/// What `config`, `set` and `unset` do without a running node.
extension SettingsLoader {
    /// The loader of the installed service, which does not inherit the caller's environment.
    private static var installed: SettingsLoader {
        SettingsLoader(flags: [:], configFile: InstalledService.configFile, environment: [:])
    }

    /// Creates the loader for a command that works on a stopped node. Without a file from the
    /// arguments or the environment, it reads the installed one if that exists.
    package init(configFile: String?, stateDirectory: String?) {
        let isNamed = ProcessInput.current.environment["EDGEVPN_CONFIG"]?.isEmpty == false
        let usesInstalled = !isNamed && access(InstalledService.configFile, F_OK) == 0
        self.init(
            flags: stateDirectory.map { [.stateDirectory: [$0]] } ?? [:],
            configFile: configFile ?? (usesInstalled ? InstalledService.configFile : nil))
    }

    /// Returns why the installed service cannot start: errors in its files, its stored values and
    /// its token. Empty if there are none.
    ///
    /// - Parameter runningMesh: the ID of the mesh whose state the service has, if that is known.
    package static func checkInstalled(runningMesh: String? = nil) -> [ConfigError] {
        do throws(CommandFailure) {
            let resolved = try installed.resolve(installed.readAll().sources)
            let options = resolved.options
            if options.token == nil, options.tokenFile == nil,
                access(InstalledService.tokenFile, F_OK) != 0
            {
                throw .usageError(
                    InstalledService.tokenFile, "the token file is missing",
                    fix: "save the mesh's token to that file, or run `edgevpn-swift pair`")
            }
            let token = try installed.readToken(options)
            if let runningMesh, token.meshID.hex != runningMesh, !options.isEphemeral {
                throw .usageError(
                    "token", "it belongs to a different mesh than the running node",
                    fix:
                        "restore the previous token, or to change meshes, stop the service and run `edgevpn-swift leave-mesh`"
                )
            }
            return StartCheck(resolved).problems(token: token)
        } catch {
            return error.problems
        }
    }

    /// Validates a configuration file with its drop-in files. For the installed file, the stored
    /// values and this machine are checked too; another file may be meant for another machine.
    ///
    /// - Parameter path: a configuration file, or one of its drop-in files.
    package static func check(file path: String) -> ConfigCheckModel {
        let path = ConfigFiles.owner(of: path)
        let isInstalled = path == InstalledService.configFile
        let loader = SettingsLoader(flags: [:], configFile: path, environment: [:])
        var paths = [path]
        do throws(CommandFailure) {
            let inputs = if isInstalled { try loader.readAll() } else { try loader.readFiles() }
            if !inputs.paths.isEmpty { paths = inputs.paths }
            let resolved = try loader.resolve(inputs.sources)
            var token: NetworkToken?
            if isInstalled { token = try? loader.readToken(resolved.options) }
            if resolved.options.token != nil { token = try loader.readToken(resolved.options) }
            let check = StartCheck(resolved)
            let problems =
                isInstalled
                ? check.problems(token: token)
                : [(token?.ipv4Range).flatMap(check.addressProblem)].compactMap { $0 }
            return ConfigCheckModel(
                files: paths, problems: problems, notes: loader.notes(inputs, resolved))
        } catch {
            return ConfigCheckModel(files: paths, problems: error.problems, notes: [])
        }
    }

    /// Returns the options that the next start would use.
    package func show() throws(CommandFailure) -> ConfigModel {
        let inputs = try readAll()
        let resolved = try resolve(inputs.sources)
        return ConfigModel(
            resolved, active: nil, files: inputs.paths, notes: notes(inputs, resolved))
    }

    /// Returns the mesh-wide options that a member passes to a new machine: those in the files and
    /// the stored values.
    package static func sharedOptions(
        configFile: String?
    ) throws(CommandFailure) -> [NodeOption: [String]] {
        let hasInstalled = access(InstalledService.configFile, F_OK) == 0
        let loader = SettingsLoader(
            flags: [:],
            configFile: configFile ?? (hasInstalled ? InstalledService.configFile : nil),
            environment: [:])
        var inputs = try loader.readFiles()
        let problems = inputs.sources.files.flatMap(\.problems)
        guard problems.isEmpty else { throw .invalid(problems) }
        // A user who was given the token may not be able to read the state directory.
        if let stored = try? StoredOptions(inDirectory: loader.stateLocation(inputs).path) {
            inputs.sources.stored = stored
        }
        return inputs.sources.settings.filter { $0.key.isShared && !$0.value.values.isEmpty }
            .mapValues(\.values)
    }

    /// The API address of a node with these options, even if other options are invalid; `nil` if
    /// the API is off or the file cannot be read.
    package var apiAddress: APIAddress? {
        guard let inputs = try? readFiles() else { return nil }
        guard let text = inputs.sources.settings[.api]?.values.last else {
            return DefaultAPIAddress.forCommands
        }
        // A node that listens on TCP also has the default socket, which needs no bearer token.
        if case .tcp = APIAddress(text) { return DefaultAPIAddress.forCommands }
        return APIAddress(text)
    }

    /// The options as they are written, even if some are invalid.
    package var uncheckedSettings: [NodeOption: [String]] {
        (try? readFiles())?.sources.settings.mapValues(\.values) ?? [:]
    }

    /// Whether a running node with this configuration uses this loader's state directory.
    package func sharesStateDirectory(with config: ConfigModel) -> Bool {
        guard let own = try? stateLocation(readFiles()) else { return false }
        return config.stateDirectory == own.path
    }

    /// Changes the stored values of a stopped node.
    ///
    /// Problems that exist without the change do not prevent it, so that they can be fixed one by
    /// one.
    ///
    /// - Returns: `nil` if a running node has locked the state directory.
    package func changeStored(_ change: OptionChange) throws(CommandFailure) -> ConfigChangeModel? {
        var inputs = try readFiles()
        let location = try stateLocation(inputs)
        var directory: StateDirectory?
        do throws(StorageError) {
            if try location.exists() { directory = try StateDirectory(location) }
        } catch .locked {
            return nil
        } catch {
            throw CommandFailure(NodeServiceError.storage(error))
        }
        if change.unsetAll != true {
            inputs.sources.stored = try StoredOptions(inDirectory: location.path)
        }
        let known = startProblems(inputs.sources)
        inputs.sources.stored = try inputs.sources.stored.changed(
            by: change, from: inputs.sources.settings)
        let problems = startProblems(inputs.sources)
        let caused = problems.filter { !known.contains($0) }
        guard caused.isEmpty else { throw .invalid(caused) }
        do throws(StorageError) {
            let opened = if let directory { directory } else { try StateDirectory(location) }
            try OptionsFile.file(in: opened)
                .store(OptionsFile.payload(inputs.sources.stored.values))
        } catch {
            throw CommandFailure(NodeServiceError.storage(error))
        }
        let hidden = (try? resolve(inputs.sources)).map { notes(inputs, $0) } ?? []
        let failures = StoppedProtection.release(
            after: change, self, inputs.sources, stateDirectory: location.path)
        return ConfigChangeModel(
            running: false, applied: [], restartRequired: [],
            notes: hidden + failures + problems.map { "the node cannot start: \($0)" })
    }

    private func startProblems(_ sources: ConfigSources) -> [ConfigError] {
        do throws(CommandFailure) {
            let resolved = try resolve(sources)
            let isPipe = resolved.options.tokenFile.map(ConfigFiles.isSpecial) ?? false
            let check = StartCheck(resolved)
            return check.problems(token: isPipe ? nil : try? readToken(resolved.options))
                + check.resourceProblems(besides: nil)
        } catch {
            return error.problems
        }
    }
}

extension ConfigModel {
    /// The state directory of the running node, if that node is on this machine.
    package var stateDirectory: String? {
        guard let option = options.first(where: { $0.name == NodeOption.stateDirectory.rawValue })
        else { return nil }
        let chosen = (option.restartPending ? option.runningValues : option.values)?.last
        return (try? StateLocation.find(chosen: chosen))?.path
    }
}

extension StoredOptions {
    /// - Parameter current: the settings in effect, whose lists the change may extend.
    func changed(by change: OptionChange, from current: [NodeOption: Setting])
        throws(CommandFailure) -> StoredOptions
    {
        do throws(ConfigErrors) {
            return try applying(change.expanded(from: current))
        } catch {
            throw .invalid(error.problems)
        }
    }
}
