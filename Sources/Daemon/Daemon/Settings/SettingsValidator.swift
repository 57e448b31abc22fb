import Configuration
import MeshBase
import MeshNode
import ProcessSupport
import Storage

/// Reads and checks the next sources of a running node. It changes nothing.
struct SettingsValidator: Sendable {
    let start: StartSettings
    /// The options at launch, with the actual UDP port.
    let launched: DaemonOptions
    let directory: StateDirectory

    /// Applies a change to the stored values. Edits of the files wait for a reload.
    ///
    /// - Parameter current: the options in effect.
    func applying(
        _ change: OptionChange, to inputs: SettingsLoader.Inputs, current: ResolvedOptions
    ) throws(CommandFailure) -> SettingsLoader.Inputs {
        var next = inputs
        // The file, unlike `inputs`, has a change that was made while the node was starting.
        let stored = change.unsetAll == true ? StoredOptions() : try readStored()
        next.sources.stored = try stored.changed(by: change, from: current.settings)
        try validate(next.sources, tolerating: inputs.sources)
        // The next start reads the files as they are now.
        if var onDisk = try? start.loader.readFiles(after: inputs).sources {
            onDisk.stored = stored
            if (try? validate(onDisk)) != nil {
                onDisk.stored = next.sources.stored
                try validate(onDisk)
            }
        }
        return next
    }

    private func readStored() throws(CommandFailure) -> StoredOptions {
        try StoredOptions(inDirectory: directory.path, fileSystem: directory.fileSystem)
    }

    func readAll(after inputs: SettingsLoader.Inputs) throws(CommandFailure)
        -> SettingsLoader.Inputs
    {
        var next = try start.loader.readFiles(after: inputs)
        next.sources.stored = try readStored()
        return next
    }

    /// Resolves `sources`, and checks that the next start would succeed with them.
    ///
    /// - Parameter previous: sources whose problems on this machine do not count, so that a port
    ///   that was taken since does not block unrelated changes.
    @discardableResult
    func validate(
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
}
