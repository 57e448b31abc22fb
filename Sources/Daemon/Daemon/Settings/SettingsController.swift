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
/// 1. The sources are resolved and checked as a whole, which gives a `Proposal`.
/// 2. The author of a remote change is saved.
/// 3. New stored values are written beside their file, which detects a full disk.
/// 4. The node follows the live options, or throws and is unchanged.
/// 5. The stored values replace their file.
package actor SettingsController: SettingsManager {
    package typealias Apply = @Sendable (DaemonOptions) async throws(NodeServiceError) -> Void

    /// Sources, and what follows from them.
    private struct Proposal {
        var inputs: SettingsLoader.Inputs
        var history: OptionHistory
        var schedule: FallbackSchedule
        let options: EffectiveOptions
    }

    /// Another machine's change. A crash also reverts it: stored values are saved only when it is
    /// confirmed, and the history has a record of a reload.
    private struct Trial {
        let author: OptionHistory.Author
        let change: OptionChange?
        /// `nil` once it is confirmed.
        var previous: Proposal?
        let end: ContinuousClock.Instant
    }

    private let validator: SettingsValidator
    private let apply: Apply
    private let logger: Logger
    private let trialTime: Duration
    private var accepted: Proposal
    private var savedHistory: OptionHistory
    /// What the node runs with. The other accepted values wait for a restart.
    private var active: ResolvedOptions
    /// The options with which the node started, until it has found the mesh.
    private var unproven: ResolvedOptions?
    private var mesh: MeshObservation
    private var trial: Trial?
    private var lastChange: Task<Void, Never>?
    private var reloadFailure: Diagnostic?

    private var start: StartSettings { validator.start }
    private var directory: StateDirectory { validator.directory }

    /// The history outlasts a reverted change, because the next start reads a reloaded file again.
    private var confirmed: Proposal {
        var confirmed = trial?.previous ?? accepted
        confirmed.history = accepted.history
        confirmed.inputs.revertedReload = accepted.history.unconfirmedReload
        return confirmed
    }

    /// - Parameter policy: the policy's settings with which the node was started.
    package init(
        _ start: StartSettings, launched: DaemonOptions, directory: StateDirectory, logger: Logger,
        policy: [String: [String]] = [:], trialTime: Duration = .seconds(60), apply: @escaping Apply
    ) {
        validator = SettingsValidator(start: start, launched: launched, directory: directory)
        (self.trialTime, self.logger, self.apply) = (trialTime, logger, apply)
        let stored = OptionHistory(in: directory)
        if stored == nil {
            logger.error(
                "option-history is damaged, so the authors of remote changes are unknown; check `edgevpn-swift config show`"
            )
        }
        var history = stored ?? OptionHistory()
        if history.unconfirmedReload != start.inputs.revertedReload {
            history.unconfirmedReload = start.inputs.revertedReload
            try? history.save(in: directory)
        }
        let options = start.effective(policy: policy, history)
        history.acceptValues(of: options.configured)
        history.expect(.lan, with: options.configured)
        accepted = Proposal(
            inputs: start.inputs, history: history, schedule: FallbackSchedule(), options: options)
        active = start.resolved.following(options.resolved, except: .hostname)
        (unproven, savedHistory) = (options.configured, history)
        mesh = MeshObservation(policy: policy)
        for finding in options.findings { logger.warning("\(finding.message)") }
    }

    init(_ start: StartSettings, _ service: NodeService, launched: DaemonOptions, logger: Logger) {
        var launched = launched
        launched.listenPort = service.port
        self.init(
            start, launched: launched, directory: service.stateDirectory, logger: logger,
            policy: service.initialPolicy
        ) {
            options throws(NodeServiceError) in try await service.apply(options)
        }
    }

    // MARK: - Queries

    package var findings: [Diagnostic] {
        let files = reloadFailure ?? accepted.inputs.skippedFiles.first.map(ConfigFiles.finding)
        return [files, accepted.inputs.revertedReload?.finding].compactMap { $0 }
            + accepted.options.findings
    }

    var authors: Set<NodeID> { accepted.history.authors }

    var hasFallback: Bool { !accepted.history.fallback(for: accepted.options.configured).isEmpty }

    package func check() -> ConfigCheckModel {
        var paths = accepted.inputs.paths
        do throws(CommandFailure) {
            let next = try validator.readAll(after: accepted.inputs)
            paths = next.paths
            let notes = start.loader.notes(next, try validator.validate(next.sources))
            return ConfigCheckModel(files: paths, problems: [], notes: notes)
        } catch {
            return ConfigCheckModel(files: paths, problems: error.problems, notes: [])
        }
    }

    package func show() -> ConfigModel {
        ConfigModel(
            accepted.options.resolved, active: active, history: accepted.history,
            files: accepted.inputs.paths,
            notes: notes + [reloadFailure?.message].compactMap { $0 })
    }

    private var notes: [String] {
        start.loader.notes(accepted.inputs, accepted.options.resolved)
            + accepted.options.findings.map(\.message)
    }

    package func preview(_ change: OptionChange?) throws(APIError) -> (
        before: ResolvedOptions, after: ResolvedOptions
    ) {
        do throws(CommandFailure) {
            return (accepted.options.resolved, try propose(change, by: nil).options.resolved)
        } catch {
            throw APIError(error)
        }
    }

    /// Returns the settings for a node that continues with the options in effect.
    func currentSettings() -> StartSettings {
        var next = start
        (next.inputs, next.resolved) = (accepted.inputs, active)
        next.config = start.config.updated(to: active.options)
        next.config.hostname = active.options.hostname
        return next
    }

    // MARK: - Commands

    package func change(_ change: OptionChange?, by author: OptionHistory.Author?)
        async throws(APIError) -> ConfigChangeModel
    {
        try await inTurn { await self.perform(change, by: author) }.mapError(APIError.init).get()
    }

    package func confirm(_ change: OptionChange?, by author: NodeID) async throws(APIError) {
        if let error = await inTurn({ await self.keepTrial(change, by: author) }) { throw error }
    }

    /// Runs `body` after all earlier changes. It finishes even if the caller is canceled.
    private func inTurn<Value: Sendable>(_ body: @escaping @Sendable () async -> Value) async
        -> Value
    {
        let task = Task { [lastChange] in
            await lastChange?.value
            return await body()
        }
        lastChange = Task { _ = await task.value }
        return await task.value
    }

    private func perform(_ change: OptionChange?, by author: OptionHistory.Author?) async -> Result<
        ConfigChangeModel, CommandFailure
    > {
        let previous = confirmed
        do throws(CommandFailure) {
            let next = try propose(change, by: author)
            if author != nil { try save(next.history) }
            var result = try await adopt(next, saving: change != nil && author == nil)
            if author == nil {
                result.notes += change?.replacedValues(of: previous.options.resolved) ?? []
            }
            trial = author.map {
                Trial(author: $0, change: change, previous: previous, end: .now + trialTime)
            }
            if let trial { scheduleRevert(ofTrialEnding: trial.end) }
            if change == nil {
                reloadFailure = nil
                logger.notice("reloaded the configuration")
                for note in result.notes { logger.warning("\(note)") }
            }
            return .success(result)
        } catch {
            if change == nil { recordFailedReload(error.problems) }
            return .failure(error)
        }
    }

    private func recordFailedReload(_ problems: [ConfigError]) {
        for problem in problems { logger.error("cannot reload: \(problem)") }
        let first = problems.first
        reloadFailure = Diagnostic(
            .reloadFailed,
            "the last reload failed, so the node keeps its previous options: "
                + (first?.descriptionWithoutFix.printable ?? ""),
            remedy: Remedy(.manual(first?.fix.printable ?? "correct the configuration"))
                .then(.run(.reload, on: .thisMachine)))
    }

    private func keepTrial(_ change: OptionChange?, by author: NodeID) async -> APIError? {
        guard let trial, trial.author.id == "\(author)", trial.change == change else {
            return APIError(
                .unavailable, "the change was reverted or replaced before it was confirmed",
                fix: "run the command again")
        }
        do throws(CommandFailure) {
            var next = accepted
            if change == nil {
                next.history.unconfirmedReload = nil
                try save(next.history)
            }
            try await adopt(next, saving: change != nil)
            self.trial?.previous = nil
            return nil
        } catch {
            return APIError(error)
        }
    }

    private func scheduleRevert(ofTrialEnding end: ContinuousClock.Instant) {
        Task {
            try? await Task.sleep(for: trialTime)
            await inTurn { await self.revertTrial(ending: end) }
        }
    }

    private func revertTrial(ending end: ContinuousClock.Instant) async {
        guard let trial, trial.end == end, trial.previous != nil else { return }
        logger.audit(
            "reverting the change by \(trial.author.label), which has not confirmed it",
            level: .warning)
        if await reapply(confirmed) { self.trial = nil } else { scheduleRevert(ofTrialEnding: end) }
    }

    // MARK: - The mesh

    package func update(for mesh: MeshObservation, at now: BootInstant) async {
        await inTurn { await self.observe(mesh, at: now) }
    }

    private func observe(_ new: MeshObservation, at now: BootInstant) async {
        let old = exchange(&mesh, with: new)
        let changed = Set(old.policy.keys).union(new.policy.keys).filter {
            old.policy[$0] != new.policy[$0]
        }
        for name in changed.sorted() {
            let values = new.policy[name].map { "sets \(name) to \($0.joined(separator: ", "))" }
            logger.audit("the access policy \(values ?? "no longer sets \(name)")")
        }
        var next = accepted
        next.history.setRevoked(new.revokedAuthors)
        // During a trial, a fallback would let the author confirm a change that has cut it off.
        if let reach = new.reach, trial?.previous == nil {
            let (configured, expected) = (next.options.configured, next.history.expectedReach)
            let fallback = next.history.fallback(for: configured)
            if !fallback.isEmpty { next.schedule.observe(reach, expected: expected, at: now) }
            // Finding the mesh through a neighbor proves nothing about a new peer.
            let isPeerProven =
                fallback[.peer] == nil || configured[.peer].isEmpty || new.hasResponsivePeer
            if reach >= expected, isPeerProven, !next.schedule.usesFallback,
                let started = unproven.take(),
                OptionHistory.connectivityOptions.allSatisfy({
                    started[$0] == configured[$0]
                })
            {
                next.history.acceptValues(of: started, isProven: true)
            }
        }
        if changed.isEmpty, next.history == accepted.history,
            next.schedule.usesFallback == accepted.schedule.usesFallback
        {
            accepted.schedule = next.schedule
        } else {
            await reapply(next)
        }
    }

    // MARK: - Proposing and adopting

    /// - Parameter change: `nil` for a reload.
    private func propose(_ change: OptionChange?, by author: OptionHistory.Author?)
        throws(CommandFailure) -> Proposal
    {
        var base = confirmed
        let inputs: SettingsLoader.Inputs
        if let change {
            inputs = try validator.applying(change, to: base.inputs, current: base.options.resolved)
        } else {
            inputs = try validator.readAll(after: base.inputs)
            try validator.validate(inputs.sources)
            let previous = base.inputs.sources
            base.history.unconfirmedReload = author.flatMap {
                UnconfirmedReload(by: $0, from: previous, to: inputs.sources)
            }
        }
        let (old, new) = (base.options.configured, try addingPolicy(to: inputs).configured)
        base.history.record(
            change, by: author, from: old, to: new)
        if change?.options.contains(where: OptionHistory.connectivityOptions.contains) != false {
            base.schedule = FallbackSchedule()
        }
        return try derive(inputs, from: base)
    }

    private func addingPolicy(to inputs: SettingsLoader.Inputs) throws(CommandFailure)
        -> EffectiveOptions
    {
        EffectiveOptions(
            try start.loader.resolve(inputs.sources), from: inputs.sources, policy: mesh.policy)
    }

    private func derive(_ inputs: SettingsLoader.Inputs, from base: Proposal) throws(CommandFailure)
        -> Proposal
    {
        let options = try addingPolicy(to: inputs)
        var (history, schedule) = (base.history, base.schedule)
        history.acceptValues(of: options.configured)
        history.expect(mesh.reach ?? .lan, with: options.configured)
        if history.fallback(for: options.configured).isEmpty { schedule = FallbackSchedule() }
        return Proposal(
            inputs: inputs, history: history, schedule: schedule,
            options: options.applying(history, usesFallback: schedule.usesFallback))
    }

    /// - Returns: whether the node has followed.
    @discardableResult
    private func reapply(_ base: Proposal) async -> Bool {
        do throws(CommandFailure) {
            try await adopt(derive(base.inputs, from: base), saving: false)
            return true
        } catch {
            for problem in error.problems { logger.error("cannot apply the options: \(problem)") }
            return false
        }
    }

    private func save(_ history: OptionHistory) throws(CommandFailure) {
        do throws(StorageError) {
            if history != savedHistory { try history.save(in: directory) }
            savedHistory = history
        } catch {
            throw CommandFailure(NodeServiceError.storage(error))
        }
    }

    @discardableResult
    private func adopt(_ next: Proposal, saving: Bool) async throws(CommandFailure)
        -> ConfigChangeModel
    {
        let file = saving ? OptionsFile.file(in: directory) : nil
        let following: ResolvedOptions
        do throws(NodeServiceError) {
            try wrapStorage { () throws(StorageError) in
                try file?.stage(OptionsFile.payload(next.inputs.sources.stored.values))
            }
            following = try await applyLiveOptions(next.options.resolved)
        } catch {
            file?.discard()
            throw CommandFailure(error)
        }
        let changed = active.differences(from: following)
        do throws(StorageError) {
            try file?.commit()
        } catch {
            try? file?.store(OptionsFile.payload(confirmed.inputs.sources.stored.values))
            if !changed.isEmpty { try? await apply(active.options) }
            throw CommandFailure(NodeServiceError.storage(error))
        }
        // A full disk must not keep a revocation or a policy from applying.
        try? save(next.history)
        for finding in next.options.findings where !accepted.options.findings.contains(finding) {
            logger.warning("\(finding.message)")
        }
        (accepted, active) = (next, following)
        let result = ConfigChangeModel(
            running: true, applied: changed,
            restartRequired: active.differences(from: next.options.resolved), notes: notes)
        if !changed.isEmpty { logger.notice("applied \(result.applied.joined(separator: ", "))") }
        if !result.restartRequired.isEmpty {
            logger.notice(
                "restart the node to apply \(result.restartRequired.joined(separator: ", "))")
        }
        return result
    }

    /// Applies what the node can follow, and returns the options that it then runs with.
    private func applyLiveOptions(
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
            return try await applyLiveOptions(resolved, except: .hostname)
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
