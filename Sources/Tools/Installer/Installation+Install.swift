import Configuration
import Daemon
import Glibc
import MeshBase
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

    /// Installs the binary and the service, and prints what it did. On the running system, it starts a
    /// new service, and restarts a running one if a file has changed.
    ///
    /// - Parameter flags: the options of `up` from the command line.
    /// - Parameter configFile: the value of `--config`.
    package func install(flags: [NodeOption: [String]], configFile: String?, k3s: K3sFiles) throws {
        try k3s.check()
        guard layout == .local else {
            _ = try write(options: ServiceConfigFile.text([:]), token: nil)
            return
        }
        try checkPackage()
        let config = try SettingsLoader(flags: flags, configFile: configFile).resolve()
        let token = try newToken(config)
        let options = try newOptions(flags, configFile: configFile)
        let copies = k3s.copies(dataDirectory: config.k3sDataDirectory)
        let (isUpgrade, hadService) = (isPresent, hasService)
        let written = try write(options: options, token: token, copies: copies)
        let mainFiles = [program] + copies.map(\.path)
        if written.isEmpty { print("already installed; nothing changed") }
        for path in written where isUpgrade || mainFiles.contains(path) {
            print("\(isUpgrade ? "updated" : "installed") \(root)\(path)")
        }
        if root.isEmpty { try updateService(isNew: !hadService, hasChanged: !written.isEmpty) }
    }

    private func updateService(isNew: Bool, hasChanged: Bool) throws(CommandFailure) {
        let name = InstalledService.name
        guard let manager = ServiceManager.present else {
            return print("no service manager is running; start the node with: \(startCommand)")
        }
        if isNew {
            try manager.start(name)
            print("the service is running and starts at boot; check it with `edgevpn-swift status`")
        } else if !manager.isStarted(name) {
            if hasChanged { manager.reload() }
            print("the service is stopped; to start it, run `\(manager.startCommand(name))`")
        } else if hasChanged {
            try manager.start(name)
            print("restarted the service; check it with `edgevpn-swift status`")
        }
    }

    /// Returns the given token, or `nil` to keep the installed one.
    private func newToken(_ config: DaemonOptions) throws -> String? {
        let installed =
            (try? readFile(root + InstalledService.tokenFile, limit: 65_536))
            .map(trimmedText)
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
        _ = try parseToken(text, path: "token")
        let given = trimmedText(Array(text.utf8))
        guard installed == nil || installed == given else {
            throw CommandFailure.refused(
                "\(root)\(InstalledService.tokenFile) contains a different token",
                fix: "run `uninstall` first, or replace that file and restart the service")
        }
        return given
    }

    /// Returns the configuration file for the given options, or `nil` to keep the installed one.
    private func newOptions(_ given: [NodeOption: [String]], configFile: String?) throws -> String?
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
            try configFile.map { try readFile($0, limit: 65_536) }.map {
                String(decoding: normalizedText($0), as: UTF8.self)
            } ?? ServiceConfigFile.text(flags)
        guard let old = fileText(path, limit: 65_536) else { return text }
        if !hasOptions, configFile == nil { return nil }
        let present = ServiceConfigFile.parsedConfig(old, path: path)
        guard present == ServiceConfigFile.parsedConfig(text, path: path) else {
            throw CommandFailure.refused(
                "\(path) already sets different options",
                fix:
                    "change them with `edgevpn-swift set`, edit that file, or run `uninstall` first"
            )
        }
        return nil
    }
}

private func trimmedText(_ bytes: [UInt8]) -> String {
    let text = String(decoding: normalizedText(bytes), as: UTF8.self)
    return text.split(whereSeparator: \.isWhitespace).joined(separator: "\n")
}
