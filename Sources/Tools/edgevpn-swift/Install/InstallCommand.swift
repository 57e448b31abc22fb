import ArgumentParser
import ClusterHost
import Configuration
import Daemon
import Glibc
import HostNetwork
import LinuxIO
import MeshBase
import ProcessSupport

struct InstallCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "install",
        abstract: "Install edgevpn-swift as a system service and start it.",
        discussion: """
            Accepts the same options as `up` and saves them to /etc/edgevpn/config.yaml. Also \
            saves the token to /etc/edgevpn/token, copies the binary to /usr/local/bin, and \
            creates a systemd or OpenRC service. Running `install` again replaces the binary and \
            keeps the token and the options. Run `uninstall` to remove these files.
            """)

    @OptionGroup var root: RootOptions
    @Flag(help: .hidden) var asPackage = false
    @OptionGroup var k3s: K3sFiles
    @OptionGroup var node: UpCommand

    func run() throws {
        let directory = try root.directory()
        try k3s.check()
        if asPackage {
            try Installation(root: directory, layout: .package).write(
                options: ServiceConfigFile.text([:]), token: nil)
            return
        }
        let installation = Installation(root: directory, layout: .local)
        try installation.checkPackage()
        let config = try node.loader.resolve()
        let token = try newToken(config, installation)
        let options = try newOptions(config, installation)
        let copies = k3s.copies(dataDirectory: config.k3sDataDirectory)
        try installation.write(options: options, token: token, copies: copies)
        print("installed \(installation.root)\(installation.program)")
        for copy in copies { print("installed \(installation.root)\(copy.path)") }
        guard directory.isEmpty else { return }
        try ServiceManager.present?.start(InstalledService.name)
        print(
            ServiceManager.present == nil
                ? "no service manager is running; start the node with: \(installation.startCommand)"
                : "the service is running and starts at boot; check it with `edgevpn-swift status`")
    }

    /// Returns the given token, or `nil` to keep the installed one.
    private func newToken(_ config: DaemonOptions, _ installation: Installation) throws -> String? {
        let installed =
            (try? readFile(installation.root + InstalledService.tokenFile, limit: 65_536))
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
                "\(installation.root)\(InstalledService.tokenFile) contains a different token",
                fix: "run `uninstall` first, or replace that file and restart the service")
        }
        return given
    }

    /// Returns the configuration file for the given options, or `nil` to keep the installed one.
    private func newOptions(_ config: DaemonOptions, _ installation: Installation) throws -> String?
    {
        let path = installation.root + InstalledService.configFile
        var flags = node.flags
        flags[.token] = nil
        flags[.tokenFile] = nil
        let hasOptions = flags.values.contains { !$0.isEmpty }
        if node.config != nil, hasOptions {
            throw CommandFailure.usageError(
                "--config", "cannot be combined with other options",
                fix: "move those options into the file")
        }
        if let file = node.config, file != path, !ConfigFiles.dropIns(of: file).isEmpty {
            throw CommandFailure.usageError(
                "--config", "\(file) has drop-in files, which `install` does not copy",
                fix: "move them to \(installation.root)\(ConfigFiles.installedDropIns)")
        }
        let text =
            try node.config.map { try readFile($0, limit: 65_536) }.map {
                String(decoding: normalizedText($0), as: UTF8.self)
            } ?? ServiceConfigFile.text(flags)
        guard let old = try? readFile(path, limit: 65_536) else { return text }
        if !hasOptions, node.config == nil { return nil }
        let present = ServiceConfigFile.parsedConfig(
            String(decoding: old, as: UTF8.self), path: path)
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

struct UninstallCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "uninstall",
        abstract: "Stop the service and remove the files that `install` created.",
        discussion: """
            Also removes the routes and firewall rules that a crashed node left behind, including \
            the kill switch. Keeps the state directory, which holds the node's identity and the \
            datastore's data. To remove this machine from the cluster, run `cluster leave` first.
            """)

    @OptionGroup var root: RootOptions
    @Flag(help: .hidden) var asPackage = false

    func run() throws {
        let directory = try root.directory()
        let installation = Installation(root: directory, layout: asPackage ? .package : .local)
        if asPackage {
            installation.removeProvider()
            release(installation)
            _ = try cleanHost(installation)
            return reportToken(installation)
        }
        try installation.checkPackage()
        let state = installation.stateDirectory
        guard installation.isPresent else {
            if try cleanHost(installation) { return reportToken(installation) }
            throw CommandFailure.operating(
                "no installation found",
                fix: "if you passed --root to `install`, pass the same directory")
        }
        if directory.isEmpty { ServiceManager.present?.stop(InstalledService.name) }
        release(installation)
        _ = try cleanHost(installation)
        let kept = try installation.remove()
        if directory.isEmpty { ServiceManager.present?.reload() }
        print("removed the installed files")
        for path in kept { print("left: \(path), which is not empty") }
        reportToken(installation)
        if access(state, F_OK) == 0 {
            print("left: \(state), which holds the node's identity and the datastore's data")
        }
    }

    private func reportToken(_ installation: Installation) {
        let path = "\(installation.root)\(InstalledService.tokenFile)"
        guard access(path, F_OK) == 0 else { return }
        print("left: \(path), which lets any machine join the mesh; delete it unless you need it")
    }

    /// Removes what a node left in the kernel. Returns whether there was anything.
    private func cleanHost(_ installation: Installation) throws(CommandFailure) -> Bool {
        guard installation.root.isEmpty else { return false }
        let result: HostCleanup.Result
        do throws(NetlinkError) {
            let config = installation.config ?? DaemonOptions(hostname: "")
            result = try HostCleanup.removeLeftovers(of: config.interfaceName)
        } catch {
            throw .operating("\(error)", fix: "run this command with CAP_NET_ADMIN")
        }
        for name in result.cleaned { print("removed the routes and firewall rules of \(name)") }
        for name in result.running { print("left: \(name), which a running process uses") }
        for failure in result.failures { printError("warning: \(failure.text); \(failure.fix)") }
        return !result.cleaned.isEmpty
    }

    /// Stops a datastore that outlived the node, and removes K3s' dependency on the node.
    private func release(_ installation: Installation) {
        let config = installation.config
        if installation.root.isEmpty,
            stopDatastore(stateDirectory: installation.stateDirectory)
        {
            print("stopped the datastore and kept its data")
        }
        let files = removeStartGates(
            root: installation.root,
            k3sConfiguration: config?.k3sConfigDirectory ?? K3sSettings.defaultConfigDirectory)
        for file in files { print("removed the mesh's settings from \(file)") }
    }
}

/// `--root`, for installing into an image or another offline system.
struct RootOptions: ParsableArguments {
    @Option(
        name: .long,
        help: ArgumentHelp(
            "Operate on the system in this directory, such as an image, instead of the running "
                + "system. Starts no service.",
            valueName: "dir"))
    var root: String?

    /// Returns the root without a trailing slash; empty for the running system.
    func directory() throws(CommandFailure) -> String {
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
}

private func trimmedText(_ bytes: [UInt8]) -> String {
    let text = String(decoding: normalizedText(bytes), as: UTF8.self)
    return text.split(whereSeparator: \.isWhitespace).joined(separator: "\n")
}
