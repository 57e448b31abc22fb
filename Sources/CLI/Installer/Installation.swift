import Configuration
import Daemon
import Glibc
import Kairos
import LinuxIO
import NetAddress
import ProcessSupport
import Storage

/// The binary and its files on one system.
///
/// A manifest next to the configuration file lists every installed path. It is written first, so
/// that `uninstall` also works after an interrupted installation.
package struct Installation {
    package enum Layout {
        /// A manual installation in /usr/local, for the service managers that the system has.
        case local
        /// The layout of a distribution package.
        case package
    }

    private static let list = "/etc/edgevpn/installed-files"
    private static let packageUnits = "/usr/lib/systemd/system"
    private static let packageUnit = "\(packageUnits)/edgevpn-swift.service"
    private static let localUnit = "/etc/systemd/system/edgevpn-swift.service"
    private static let waitUnitName = "edgevpn-swift-wait@.service"
    private static let localWaitUnit = "/etc/systemd/system/\(waitUnitName)"
    private static let localGuardUnit = "/etc/systemd/system/\(guardName).service"
    private static let guardScript = "/etc/init.d/\(guardName)"
    private static let guardScriptLink = "/etc/runlevels/boot/\(guardName)"
    private static let script = "/etc/init.d/edgevpn-swift"
    private static let unitLink =
        "/etc/systemd/system/multi-user.target.wants/edgevpn-swift.service"
    private static let scriptLink = "/etc/runlevels/default/edgevpn-swift"
    /// The directory in which the Kairos agent looks for providers.
    private static let providers = "/system/providers"
    private static let provider = "\(providers)/\(KairosProvider.prefix)edgevpn-swift"

    /// Without a trailing slash; empty for the running system.
    var root: String
    var layout: Layout
    /// The shell completions and the man page, with paths relative to the `share` directory.
    private let documents: [Document]

    package typealias Document = (path: String, text: String)

    package init(root: String, layout: Layout, documents: [Document] = []) {
        self.root = root
        self.layout = layout
        self.documents = documents
    }

    private var prefix: String { layout == .package || hasPackage ? "/usr" : "/usr/local" }
    var program: String { "\(prefix)/bin/edgevpn-swift" }
    var startCommand: String {
        "\(program) up --config \(InstalledService.configFile) --token-file \(InstalledService.tokenFile)"
    }

    /// A file or link of the installation.
    private struct Part {
        enum Content {
            case bytes([UInt8], mode: mode_t)
            case copy(of: String, mode: mode_t)
            case link(to: String)
            /// Created by the service at run time. A path with a trailing slash is an empty
            /// directory.
            case later
        }

        var path: String
        var content: Content

        init(_ path: String, _ text: String, mode: mode_t = 0o644) {
            self.path = path
            content = .bytes(Array(text.utf8), mode: mode)
        }

        init(_ path: String, _ content: Content) {
            self.path = path
            self.content = content
        }
    }

    var isPresent: Bool { exists(Installation.list) }

    /// Whether a distribution package owns the binary and the service.
    var hasPackage: Bool {
        // The apk package has no systemd unit.
        exists(Installation.packageUnit)
            || !isPresent && exists(Installation.script) && exists("/usr/bin/edgevpn-swift")
    }

    /// - Throws: if the files of an earlier `install` take precedence over those of the package.
    func checkPackageIsInUse() throws(CommandFailure) {
        let binary = "/usr/local/bin/edgevpn-swift"
        guard hasPackage, isPresent, exists(binary) else { return }
        let files = [
            Installation.unitLink, Installation.localUnit, Installation.localWaitUnit,
            Installation.localGuardUnit, Installation.list, binary,
        ]
        .filter { exists($0) }.map { root + $0 }.joined(separator: " ")
        throw .refused(
            "an earlier installation in /usr/local takes precedence over the package",
            fix: "to switch to the package, run `rm \(files)`, and then `\(program) install`")
    }

    /// - Throws: if a distribution package owns the files.
    package func checkPackage() throws(CommandFailure) {
        guard !hasPackage else {
            throw .refused(
                "edgevpn-swift was installed from a package",
                fix: "use the package manager; set options with `edgevpn-swift set` or in "
                    + "\(ConfigFiles.installedDropIns)/*.yaml")
        }
    }

    /// The installed configuration; `nil` if it is missing or invalid.
    var config: DaemonOptions? {
        ServiceConfigFile.resolve(ConfigFiles.read(root + InstalledService.configFile))
    }

    /// Where the installed node serves its API.
    package var apiAddress: APIAddress { config?.api ?? DaemonOptions.defaultAPI }

    /// Where the installed node keeps its state.
    var stateDirectory: String {
        let chosen = config?.stateDirectory
        let usual = root.isEmpty ? try? StateLocation.find(chosen: nil).path : nil
        return root + (chosen ?? usual ?? StateLocation.defaultStatePath)
    }

    // MARK: - Writing

    /// Writes the files that differ. `nil` keeps the existing options or token.
    ///
    /// - Returns: the paths that were written.
    func write(
        options: Document?, token: String?, copies: [K3sFiles.Copy] = []
    ) throws(CommandFailure) -> [String] {
        let usesPackage = layout == .local && hasPackage
        let binary = try binaryPart()
        // Another binary could save options that the package's binary rejects.
        guard !usesPackage || isCurrent(binary) else {
            throw .refused(
                "another build of edgevpn-swift was installed from a package",
                fix: "run `\(program) install`, or upgrade with the package manager")
        }
        let k3sParts = copies.map { Part($0.path, .copy(of: $0.file, mode: $0.mode)) }
        let additions =
            usesPackage
            ? packageLinks + k3sParts.filter { !isCurrent($0) } : serviceParts + k3sParts
        let known = recorded()
        for part in additions
        where layout == .local && !part.path.hasPrefix(InstalledService.logFile) {
            guard !exists(part.path) || known.contains(part.path) else {
                throw .refused(
                    "\(root)\(part.path) already exists and was not created by `install`",
                    fix: "remove it first")
            }
        }

        var parts = [Part(ConfigFiles.installedDropIns + "/", .later)]
        if let options { parts.append(Part(options.path, options.text, mode: 0o600)) }
        if !usesPackage {
            parts += [binary] + documents.map { Part("\(prefix)/share/\($0.path)", $0.text) }
        }
        parts += additions
        // The service starts only with a token, so an interrupted installation starts nothing.
        if let token { parts.append(Part(InstalledService.tokenFile, token + "\n", mode: 0o600)) }
        if layout == .local, !usesPackage { try record(parts) }
        var written: [String] = []
        for part in parts where try write(part) { written.append(part.path) }
        // Each file is flushed before its rename, which is durable only with its directory.
        BootFiles.flush(written.map { root + $0 })
        return written
    }

    /// Whether the unit or the OpenRC script of a manual installation exists.
    var hasService: Bool { exists(Installation.localUnit) || exists(Installation.script) }

    /// Whether the service starts at boot.
    var isEnabled: Bool { exists(Installation.unitLink) || exists(Installation.scriptLink) }

    private func binaryPart() throws(CommandFailure) -> Part {
        do throws(ReadFailure) {
            return Part(
                program, .bytes(try readFile("/proc/self/exe", limit: 1 << 30), mode: 0o755))
        } catch {
            throw .operating("cannot read the running binary: \(error.reason)", fix: "mount /proc")
        }
    }

    private var hasSystemd: Bool {
        exists("/usr/lib/systemd/systemd") || exists("/lib/systemd/systemd")
    }

    /// The links that enable the package's service, which rpm and apk may leave disabled.
    private var packageLinks: [Part] {
        var links: [Part] = []
        if hasSystemd {
            links.append(Part(Installation.unitLink, .link(to: Installation.packageUnit)))
        }
        if exists(Installation.script) {
            links.append(Part(Installation.scriptLink, .link(to: Installation.script)))
        }
        if exists(Installation.guardScript) {
            links.append(Part(Installation.guardScriptLink, .link(to: Installation.guardScript)))
        }
        return links.filter { !exists($0.path) }
    }

    private var serviceParts: [Part] {
        let hasOpenRC = exists("/sbin/openrc-run") || exists("/usr/sbin/openrc-run")
        // Debian's `systemctl enable` treats a script with a unit's name as a System V script, and
        // fails.
        let scripts = hasOpenRC ? "/etc/init.d" : "/usr/share/edgevpn-swift/init.d"
        let script = Part("\(scripts)/edgevpn-swift", openRCScript, mode: 0o755)
        let bootScript = Part("\(scripts)/\(Self.guardName)", guardOpenRCScript, mode: 0o755)
        if layout == .package {
            let kairos = [
                Part(Installation.provider, .link(to: program)),
                Part(KairosLayout.path, KairosLayout.text),
                // The persistent copy gets this directory's mode.
                Part("/etc/edgevpn/hooks/", .later),
            ]
            return [
                Part(Installation.packageUnit, systemdUnit), script, bootScript,
                Part("\(Installation.packageUnits)/\(Self.guardName).service", guardUnit),
                Part("\(Installation.packageUnits)/edgevpn-swift-pair.service", pairingUnit),
                Part("\(Installation.packageUnits)/\(Installation.waitUnitName)", waitUnit),
                Part("\(scripts)/edgevpn-swift-pair", pairingOpenRCScript, mode: 0o755),
                Part("/usr/share/edgevpn-swift/kairos.yaml", KairosLayout.text),
            ] + (exists(Installation.providers) ? kairos : [])
        }
        var parts: [Part] = []
        if hasSystemd {
            parts += enabling(
                Part(Installation.localUnit, systemdUnit), by: Installation.unitLink)
            parts.append(Part(Installation.localWaitUnit, waitUnit))
            parts.append(Part(Installation.localGuardUnit, guardUnit))
        }
        if hasOpenRC {
            parts += enabling(script, by: Installation.scriptLink)
            parts += enabling(bootScript, by: Installation.guardScriptLink)
            parts += ["", ".1"].map { Part(InstalledService.logFile + $0, .later) }
        }
        return parts
    }

    /// Enables only a new service, so that an upgrade leaves a disabled one disabled. The link comes
    /// first, so that an interrupted installation cannot look like a disabled one.
    private func enabling(_ service: Part, by link: String) -> [Part] {
        exists(service.path) ? [service] : [Part(link, .link(to: service.path)), service]
    }

    /// Adds the parts and their missing parent directories to the manifest.
    private func record(_ parts: [Part]) throws(CommandFailure) {
        var paths = recorded()
        for path in [Installation.list] + parts.map(\.path) {
            var above: [String] = []
            var directory = parent(of: path)
            while !directory.isEmpty, !exists(directory) {
                above.insert(directory + "/", at: 0)
                directory = parent(of: directory)
            }
            for entry in above + [path] where !paths.contains(entry) { paths.append(entry) }
        }
        _ = try write(Part(Installation.list, paths.map { $0 + "\n" }.joined(), mode: 0o600))
    }

    private func recorded() -> [String] {
        let text = fileText(root + Installation.list, limit: 65_536) ?? ""
        return text.split(separator: "\n").map(String.init)
    }

    private func isCurrent(_ part: Part) -> Bool {
        let path = root + part.path
        return switch part.content {
        case .later: true
        case .link(let target): SystemFile.linkTarget(path) == target
        case .bytes(let bytes, let mode): FileComparison.isFile(path, with: bytes, mode: mode)
        case .copy(let source, let mode): FileComparison.isFile(path, copyOf: source, mode: mode)
        }
    }

    /// Returns `false` if the file is already up to date.
    private func write(_ part: Part) throws(CommandFailure) -> Bool {
        let path = root + part.path
        try makeDirectory(parent(of: part.path))
        guard !isCurrent(part) else { return false }
        // A running binary can be replaced by a rename, but not overwritten.
        do throws(FileSystemError) {
            switch part.content {
            case .later: return false
            case .link(let target):
                try FileReplacement(of: path, mode: .atMost(0o777)).replace(withLinkTo: target)
            case .bytes(let bytes, let mode):
                try FileReplacement(of: path, mode: .exactly(mode)).replace(with: bytes)
            case .copy(let source, let mode):
                try FileReplacement(of: path, mode: .exactly(mode)).replace(withCopyOf: source)
            }
        } catch {
            throw .operating(
                "cannot write \(path): \(error.reason)", fix: "fix that error, then try again")
        }
        return true
    }

    private func makeDirectory(_ path: String) throws(CommandFailure) {
        guard !path.isEmpty, !exists(path) else { return }
        try makeDirectory(parent(of: path))
        // Only the owner may access the token's directory.
        let mode: mode_t = path == parent(of: InstalledService.tokenFile) ? 0o700 : 0o755
        guard mkdir(root + path, mode) == 0 else {
            throw .operating(
                "cannot create \(root)\(path): \(String(cString: strerror(errno)))",
                fix: "fix that error, then try again")
        }
    }

    // MARK: - Removing

    /// Removes the files that the package manager does not track.
    func removeProvider() {
        unlink(root + Installation.provider)
        unlink(root + KairosLayout.path)
    }

    /// Removes everything in the manifest, including the manifest.
    ///
    /// - Returns: the directories that were kept because they contain other files.
    func remove() throws(CommandFailure) -> [String] {
        var kept: [String] = []
        for path in recorded().reversed() {
            let isDirectory = path.hasSuffix("/")
            let location = root + path
            if (isDirectory ? rmdir(location) : unlink(location)) == 0 || errno == ENOENT {
                continue
            }
            guard isDirectory, errno == ENOTEMPTY else {
                throw .operating(
                    "cannot remove \(location): \(String(cString: strerror(errno)))",
                    fix: "fix that error, then try again")
            }
            kept.append(location)
        }
        return kept
    }

    private func exists(_ path: String) -> Bool {
        var status = stat()
        return lstat(root + path, &status) == 0
    }
}

/// Returns the parent directory, without a trailing slash.
private func parent(of path: String) -> String {
    path.lastIndex(of: "/").map { String(path[..<$0]) } ?? ""
}
