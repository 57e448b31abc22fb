import Configuration
import Daemon
import Glibc
import Kairos
import MeshBase
import MeshNode
import ProcessSupport

extension Installation {
    /// Validates the value of `--root`. Returns it without a trailing slash; empty for the running system.
    package static func root(from root: String?) throws(CommandFailure) -> String {
        var path = root ?? "/"
        while path.hasSuffix("/") { path.removeLast() }
        if path.isEmpty {
            guard root == nil || root?.hasPrefix("/") == true else {
                throw .usageError("--root", "the path is empty", fix: "specify a directory")
            }
            guard geteuid() == 0 else {
                throw .operating(
                    "this command requires root", fix: "run it as root, or pass --root DIR")
            }
            return ""
        }
        guard access(path + "/.", W_OK | X_OK) == 0 else {
            throw .usageError(
                "--root", "\(path) is not a writable directory", fix: "create it first")
        }
        return path
    }

    /// Saves the token and the options, installs the binary and the service unless a package has
    /// them, and prints what it did. On the running system, it starts a new or failing service, and
    /// restarts a running one if a file has changed.
    ///
    /// - Parameter flags: the options of `up` from the command line.
    /// - Parameter configFile: the value of `--config`.
    /// - Returns: whether it started a node that is joining its mesh, as opposed to being upgraded.
    @discardableResult
    package func install(flags: [NodeOption: [String]], configFile: String?, k3s: K3sFiles) throws
        -> Bool
    {
        try k3s.check()
        guard layout == .local else {
            _ = try write(
                options: (InstalledService.configFile, ServiceConfigFile.text([:])), token: nil)
            return false
        }
        try checkPackageIsInUse()
        let config = try SettingsLoader(flags: flags, configFile: configFile).resolve()
        let token = try newToken(config)
        let options = try newOptions(flags, configFile: configFile)
        let copies = k3s.copies(dataDirectory: config.k3sDataDirectory)
        let isUpgrade = isPresent
        let isJoining = hasPackage || !hasService || installedToken == nil
        let written = try write(options: options, token: token, copies: copies)
        var mainFiles = [program] + copies.map(\.path)
        if hasPackage { mainFiles += [InstalledService.tokenFile, Self.optionsDropIn] }
        for path in written where isUpgrade || mainFiles.contains(path) {
            print("\(isUpgrade ? "updated" : "installed") \(root)\(path)")
        }
        let manager = root.isEmpty ? ServiceManager.present : nil
        let name = InstalledService.name
        let needsStart: Bool =
            switch manager?.state(of: name) {
            case .running?: isJoining && !written.isEmpty
            case .stopped?: isJoining
            case .failing?: isJoining || isEnabled || manager?.isStarted(name) == true
            case nil: false
            }
        if needsStart, let manager {
            try manager.start(name)
            print("the service is running and starts at boot; check it with `edgevpn-swift status`")
            return true
        }
        if written.isEmpty { print("already installed; nothing changed") }
        if root.isEmpty { try updateService(hasChanged: !written.isEmpty) }
        return false
    }

    private func updateService(hasChanged: Bool) throws(CommandFailure) {
        let name = InstalledService.name
        guard let manager = ServiceManager.present else {
            return print("no service manager is running; start the node with: \(startCommand)")
        }
        if !manager.isStarted(name) {
            if hasChanged { manager.reload() }
            print("the service is stopped; to start it, run `\(manager.startCommand(name))`")
        } else if hasChanged {
            try manager.start(name)
            print("restarted the service; check it with `edgevpn-swift status`")
        }
    }

    /// The mesh of the installed token.
    package var meshID: [UInt8]? {
        installedToken.flatMap { try? NetworkToken(anyFormat: $0) }?.meshID
    }

    /// `nil` also for the empty file that a power cut can leave of a manual copy.
    private var installedToken: String? {
        let text = (try? readFile(root + InstalledService.tokenFile, limit: 65_536)).map(
            trimmedText)
        return text == "" ? nil : text
    }

    /// Returns the given token, or `nil` to keep the installed one.
    private func newToken(_ config: DaemonOptions) throws -> String? {
        let installed = installedToken
        let text =
            try config.token?.text
            ?? config.tokenFile.map { try tokenText(inFile: $0, path: "token-file") }
        guard let text else {
            if installed != nil { return nil }
            throw CommandFailure.usageError(
                "--token-file", "no token was provided",
                fix: "pass --token-file FILE; to create a token, run `edgevpn-swift token new "
                    + "--nodes 3 > token`")
        }
        if installed == nil, EdgevpnToken.isTruncated(text) {
            throw CommandFailure.usageError(
                "token", EdgevpnToken.truncationProblem,
                fix: "\(EdgevpnToken.truncationFix); if your mesh does use this token, save it to "
                    + "\(root)\(InstalledService.tokenFile) yourself")
        }
        let token = try parseToken(text, path: "token")
        if let stored = installed.flatMap({ try? NetworkToken(anyFormat: $0) }),
            token.afterBootstrap?.text == stored.text || stored.afterBootstrap?.text == token.text
        {
            return nil
        }
        let given = trimmedText(Array(text.utf8))
        guard installed == nil || installed == given else {
            let file: String = root + InstalledService.tokenFile
            let stop: String = ServiceCommands.current.stop.map { "run `\($0)`" } ?? "stop the node"
            throw CommandFailure.refused(
                "\(file) contains a different token",
                fix: "if this machine was revoked or the token is for another mesh, \(stop), then "
                    + "run `edgevpn-swift leave-mesh`; in any case, delete that file and try again")
        }
        return given
    }

    /// Returns the file that stores the given options, or `nil` if they are installed.
    private func newOptions(_ given: [NodeOption: [String]], configFile: String?) throws
        -> Document?
    {
        let path = root + InstalledService.configFile
        var flags = given
        flags[.token] = nil
        flags[.tokenFile] = nil
        let hasOptions = flags.values.contains { !$0.isEmpty }
        if configFile != nil, hasOptions {
            throw CommandFailure.usageError(
                "--config", "cannot be combined with other options",
                fix: "move those options into the file")
        }
        if let configFile, configFile != path, !ConfigFiles.dropIns(of: configFile).isEmpty {
            throw CommandFailure.usageError(
                "--config", "\(configFile) has drop-in files, which `install` does not copy",
                fix: "move them to \(root)\(ConfigFiles.installedDropIns)")
        }
        let text =
            try configFile.map { try readSavedText($0, limit: 65_536) }
            ?? ServiceConfigFile.text(flags)
        guard let old = fileText(path, limit: 65_536) else {
            return (InstalledService.configFile, text)
        }
        if !hasOptions, configFile == nil { return nil }
        let present = ServiceConfigFile.parsedConfig(old, path: path)
        if present == ServiceConfigFile.parsedConfig(text, path: path) { return nil }
        return try dropIn(
            adding: ConfigFile(parsing: text, path: path), isComplete: configFile != nil)
    }

    /// An existing configuration file belongs to the operator or to the package, so it stays as it is.
    private static let optionsDropIn: String = "\(ConfigFiles.installedDropIns)/10-install.yaml"

    /// Returns the drop-in file with the options of `given` that no installed file sets.
    ///
    /// - Parameter isComplete: whether `given` must have every option that `install` has saved.
    private func dropIn(adding given: ConfigFile, isComplete: Bool) throws -> Document? {
        let path = root + Self.optionsDropIn
        let files = ConfigFiles.read(root + InstalledService.configFile)
        let known = ConfigSources(files: files).settings
        let saved = ConfigSources(files: files.filter { [given.path, path].contains($0.path) })
            .settings
        let wanted = ConfigSources(files: [given]).settings
        var missing: [NodeOption: [String]] = [:]
        for option in NodeOption.allCases where ![.token, .tokenFile].contains(option) {
            let values = wanted[option]?.values
            guard let setting = saved[option] ?? known[option] else {
                missing[option] = values
                continue
            }
            if values == setting.values || values == nil && (!isComplete || saved[option] == nil) {
                continue
            }
            throw CommandFailure.refused(
                "\(setting.path) already sets \(option.rawValue) to a different value",
                fix:
                    "edit that file and restart the service; most options also work with `edgevpn-swift set`"
            )
        }
        guard !missing.isEmpty else { return nil }
        let text = ServiceConfigFile.appending(
            missing,
            to: fileText(path, limit: 65_536) ?? "# Options that were passed to `install`.\n")
        let result = [ConfigFile(parsing: text, path: path)] + files.filter { $0.path != path }
        _ = try SettingsLoader(flags: [:], configFile: nil).resolve(ConfigSources(files: result))
        return (Self.optionsDropIn, text)
    }
}

private func trimmedText(_ bytes: [UInt8]) -> String {
    let text = String(decoding: normalizedText(bytes), as: UTF8.self)
    return text.split(whereSeparator: \.isWhitespace).joined(separator: "\n")
}
