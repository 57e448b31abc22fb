import Configuration
import HTTPAPI
import Logging
import MeshBase
import MeshNode
import Operations
import ProcessSupport
import Runtime
import Storage

/// Changes the options of a running node, one change at a time.
///
/// 1. The sources are resolved and checked as a whole.
/// 2. New stored values are written beside their file, which detects a full disk.
/// 3. The node follows the live options, or throws and is unchanged.
/// 4. The stored values replace their file.
package actor SettingsController: SettingsManager {
    package typealias Apply = @Sendable (DaemonOptions) async throws(NodeServiceError) -> Void
    private typealias Outcome = Result<ConfigChangeModel, APIError>

    private let start: StartSettings
    /// The options at launch, with the actual UDP port.
    private let launched: DaemonOptions
    private let directory: StateDirectory
    private let apply: Apply
    private let logger: Logger
    /// The sources that were last accepted, and their result.
    private var inputs: SettingsLoader.Inputs
    private var desired: ResolvedOptions
    /// What the node runs with.
    private var active: ResolvedOptions
    private var lastChange: Task<Outcome, Never>?
    private var reloadFailure: String?
    /// The values of the access policy, including those that conflict with this machine's.
    private var policy: [String: [String]] = [:]
    private var trial: Trial?
    private let trialTime: Duration

    /// Another machine's change. It is not saved before it is confirmed, so a crash also reverts it.
    private struct Trial {
        let author: NodeID
        let change: OptionChange?
        /// `nil` once it is confirmed.
        var previous: SettingsLoader.Inputs?
        let end: ContinuousClock.Instant
    }

    package init(
        _ start: StartSettings, launched: DaemonOptions, directory: StateDirectory, logger: Logger,
        trialTime: Duration = .seconds(60), apply: @escaping Apply
    ) {
        self.trialTime = trialTime
        self.start = start
        self.launched = launched
        self.directory = directory
        self.logger = logger
        self.apply = apply
        inputs = start.inputs
        desired = start.resolved
        active = start.resolved
    }

    init(_ start: StartSettings, _ service: NodeService, launched: DaemonOptions, logger: Logger) {
        var launched = launched
        launched.listenPort = service.port
        self.init(start, launched: launched, directory: service.stateDirectory, logger: logger) {
            options throws(NodeServiceError) in try await service.apply(options)
        }
    }

    /// Why some of the configuration on disk is not in effect.
    package var warning: Diagnostic? {
        reloadFailure.map { Diagnostic(.reloadFailed, .problem, $0) }
            ?? inputs.skippedFiles.first.map { Diagnostic(.configIgnored, .problem, $0) }
    }

    package func change(_ change: OptionChange) async throws(APIError) -> ConfigChangeModel {
        try await inTurn { await self.store(change, saving: true) }
    }

    package func reload() async throws(APIError) -> ConfigChangeModel {
        try await inTurn { await self.reread() }
    }

    package func attempt(_ change: OptionChange?, by author: NodeID) async throws(APIError)
        -> ConfigChangeModel
    {
        try await inTurn { await self.beginTrial(change, by: author) }
    }

    package func confirm(_ change: OptionChange?, by author: NodeID) async throws(APIError) {
        _ = try await inTurn { await self.keepTrial(change, by: author) }
    }

    package func follow(policy values: [String: [String]]) async {
        guard values != policy else { return }
        policy = values
        _ = try? await inTurn { await self.reapply(self.inputs, saving: false) }
    }

    private func beginTrial(_ change: OptionChange?, by author: NodeID) async -> Outcome {
        let previous = trial?.previous ?? inputs
        let result = if let change { await store(change, saving: false) } else { await reread() }
        guard case .success = result else { return result }
        let end = ContinuousClock.now + trialTime
        trial = Trial(author: author, change: change, previous: previous, end: end)
        Task {
            try? await Task.sleep(until: end)
            _ = try? await inTurn { await self.revertTrial(ending: end) }
        }
        return result
    }

    private func keepTrial(_ change: OptionChange?, by author: NodeID) async -> Outcome {
        guard let trial, trial.author == author, trial.change == change else {
            return .failure(Self.trialEnded)
        }
        let result = await reapply(inputs, saving: change != nil)
        if case .success = result { self.trial?.previous = nil }
        return result
    }

    private func revertTrial(ending end: ContinuousClock.Instant) async -> Outcome {
        guard let trial, trial.end == end, let previous = trial.previous else {
            return .failure(Self.trialEnded)
        }
        self.trial = nil
        logger.warning("reverting the change by \(trial.author.short), which has not confirmed it")
        return await reapply(previous, saving: false)
    }

    private static let trialEnded = APIError(
        .unavailable, "the change was reverted or replaced before it was confirmed",
        fix: "run the command again")

    private func reapply(_ next: SettingsLoader.Inputs, saving: Bool) async -> Outcome {
        do throws(CommandFailure) {
            return .success(
                try await adopt(next, start.loader.resolve(next.sources), saving: saving))
        } catch {
            for problem in error.problems { logger.error("cannot apply the options: \(problem)") }
            return .failure(APIError(error))
        }
    }

    /// Adds those of the policy's values that are valid together with this machine's own.
    private func addingPolicy(to own: ResolvedOptions, from sources: ConfigSources)
        -> ResolvedOptions
    {
        var (sources, result) = (sources, own)
        for option in NodeOption.allCases {
            guard let values = policy[option.rawValue] else { continue }
            sources.policy[option.rawValue] = values
            do throws(CommandFailure) {
                result = try start.loader.resolve(sources)
            } catch {
                sources.policy[option.rawValue] = nil
                for problem in error.problems {
                    logger.warning("ignoring the policy's \(option.rawValue): \(problem)")
                }
            }
        }
        return result
    }

    package func check() -> ConfigCheckModel {
        var paths = inputs.paths
        do throws(CommandFailure) {
            let next = try readAll()
            paths = next.paths
            let notes = start.loader.notes(next, try validate(next.sources))
            return ConfigCheckModel(files: paths, problems: [], notes: notes)
        } catch {
            return ConfigCheckModel(files: paths, problems: error.problems, notes: [])
        }
    }

    package func show() -> ConfigModel {
        let notes = start.loader.notes(inputs, desired) + [reloadFailure].compactMap { $0 }
        return ConfigModel(desired, active: active, files: inputs.paths, notes: notes)
    }

    /// Returns the settings for a node that continues with the options in effect.
    func currentSettings() -> StartSettings {
        var next = start
        (next.inputs, next.resolved) = (inputs, active)
        next.config = start.config.updated(to: active.options)
        next.config.hostname = active.options.hostname
        return next
    }

    /// Runs `body` after all earlier changes. It finishes even if the caller is canceled.
    private func inTurn(
        _ body: @escaping @Sendable () async -> Outcome
    ) async throws(APIError) -> ConfigChangeModel {
        let task = Task { [lastChange] in
            _ = await lastChange?.value
            return await body()
        }
        lastChange = task
        return try await task.value.get()
    }

    /// Changes the stored values. Edits of the files wait for a reload.
    private func store(_ change: OptionChange, saving: Bool) async -> Outcome {
        do throws(CommandFailure) {
            var next = trial?.previous ?? inputs
            // The file, unlike `inputs`, has a change that was made while the node was starting.
            let stored =
                change.unsetAll == true
                ? StoredOptions() : try readStored()
            next.sources.stored = try stored.changed(by: change)
            let resolved = try validate(next.sources, tolerating: inputs.sources)
            // The next start reads the files as they are now.
            if var onDisk = try? start.loader.readFiles(after: inputs).sources {
                onDisk.stored = stored
                if (try? validate(onDisk)) != nil {
                    onDisk.stored = next.sources.stored
                    _ = try validate(onDisk)
                }
            }
            let result = try await adopt(next, resolved, saving: saving)
            trial = nil
            return .success(result)
        } catch {
            return .failure(APIError(error))
        }
    }

    private func reread() async -> Outcome {
        do throws(CommandFailure) {
            let next = try readAll()
            let result = try await adopt(next, validate(next.sources), saving: false)
            (reloadFailure, trial) = (nil, nil)
            logger.notice("reloaded the configuration")
            for note in result.notes { logger.warning("\(note)") }
            return .success(result)
        } catch {
            for problem in error.problems { logger.error("cannot reload: \(problem)") }
            reloadFailure =
                "the last reload failed, so the node keeps its previous options: "
                + "\(error.problems.prefix(1).map(\.description).joined().printable); then run "
                + "`edgevpn-swift reload`"
            return .failure(APIError(error))
        }
    }

    private func readStored() throws(CommandFailure) -> StoredOptions {
        try StoredOptions(inDirectory: directory.path, fileSystem: directory.fileSystem)
    }

    private func readAll() throws(CommandFailure) -> SettingsLoader.Inputs {
        var next = try start.loader.readFiles(after: inputs)
        next.sources.stored = try readStored()
        return next
    }

    /// Resolves `sources`, and checks that the next start would succeed with them.
    ///
    /// - Parameter previous: sources whose problems on this machine do not count, so that a port
    ///   that was taken since does not block unrelated changes.
    private func validate(
        _ sources: ConfigSources, tolerating previous: ConfigSources? = nil
    ) throws(CommandFailure) -> ResolvedOptions {
        let resolved = try start.loader.resolve(sources)
        var problems = startProblems(resolved)
        if !problems.isEmpty, let previous, let old = try? start.loader.resolve(previous) {
            let known = startProblems(old)
            problems.removeAll(where: known.contains)
        }
        guard problems.isEmpty else { throw .invalid(problems) }
        return resolved
    }

    private func startProblems(_ resolved: ResolvedOptions) -> [ConfigError] {
        var range = start.token.ipv4Range
        let options = resolved.options
        let isNewToken = options.token != launched.token || options.tokenFile != launched.tokenFile
        if isNewToken {
            do throws(CommandFailure) {
                range = try start.loader.addressRange(of: options) ?? range
            } catch {
                return error.problems
            }
        }
        let check = StartCheck(resolved)
        return check.problems(range: range) + check.resourceProblems(besides: launched)
    }

    private func adopt(
        _ next: SettingsLoader.Inputs, _ own: ResolvedOptions, saving: Bool
    ) async throws(CommandFailure) -> ConfigChangeModel {
        let resolved = addingPolicy(to: own, from: next.sources)
        let file = saving ? OptionsFile.file(in: directory) : nil
        let following: ResolvedOptions
        do throws(NodeServiceError) {
            try wrapStorage { () throws(StorageError) in
                try file?.stage(OptionsFile.payload(next.sources.stored.values))
            }
            following = try await follow(resolved)
        } catch {
            file?.discard()
            throw CommandFailure(error)
        }
        let changed = active.differences(from: following)
        do throws(StorageError) {
            try file?.commit()
        } catch {
            try? file?.store(OptionsFile.payload((trial?.previous ?? inputs).sources.stored.values))
            if !changed.isEmpty { try? await apply(active.options) }
            throw CommandFailure(NodeServiceError.storage(error))
        }
        (inputs, desired, active) = (next, resolved, following)
        let result = ConfigChangeModel(
            running: true, applied: changed, restartRequired: active.differences(from: desired),
            notes: start.loader.notes(next, resolved))
        if !changed.isEmpty { logger.notice("applied \(result.applied.joined(separator: ", "))") }
        if !result.restartRequired.isEmpty {
            logger.notice(
                "restart the node to apply \(result.restartRequired.joined(separator: ", "))")
        }
        return result
    }

    /// Applies what the node can follow, and returns the options that it then runs with.
    private func follow(
        _ resolved: ResolvedOptions, except held: NodeOption? = nil
    ) async throws(NodeServiceError) -> ResolvedOptions {
        let following = active.following(resolved, except: held)
        let changed = active.differences(from: following)
        do throws(NodeServiceError) {
            if !changed.isEmpty { try await apply(following.options) }
            return following
        } catch {
            // A machine in a cluster keeps its hostname until it restarts.
            guard case .needsRestart = error, changed.contains(.hostname) else { throw error }
            return try await follow(resolved, except: .hostname)
        }
    }
}

extension APIError {
    /// Puts one problem on each line. The fix is that of the last.
    fileprivate init(_ failure: CommandFailure) {
        let problems = failure.problems
        let lines =
            problems.dropLast().map(\.description) + problems.suffix(1).map(\.descriptionWithoutFix)
        self.init(
            failure.code == .invalidUsage ? .invalid : .unavailable,
            lines.joined(separator: "\n"), fix: problems.last?.fix ?? "")
    }
}
