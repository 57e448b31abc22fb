import ClusterHost
import ClusterModel
import Configuration
import Glibc
import Kairos
import MeshBase
import MeshNode
import ProcessSupport

/// This machine's cloud-config files, as read by `up --cloud-config` and the Kairos provider.
package struct CloudConfigInput: Sendable {
    static let liveBootStateDirectory: String = "/run/edgevpn-visit"
    /// K3s and k0s create these when they first run, in any role.
    private static let clusterFiles: [String] = [
        "/etc/rancher/node/password", "/var/lib/rancher/k3s/server/db", "/var/lib/k0s/pki",
    ]

    package let settings: KairosSettings
    package let boot: BootKind

    /// - Throws: all errors in the files, with their line numbers.
    package init(_ files: [CloudConfigFile]) throws(CommandFailure) {
        boot = .present
        do throws(ConfigErrors) {
            var settings = try KairosSettings(
                try CloudConfig(files),
                on: KairosMachine(
                    hasK3s: locateProgram("k3s") != nil, hasK0s: locateProgram("k0s") != nil,
                    hasAgent: locateProgram(BootstrapStages.agent) != nil,
                    hasCluster: Self.clusterFiles.contains { access($0, F_OK) == 0 }))
            if boot != .installed { settings.withholdVotes() }
            self.settings = settings
        } catch {
            throw .invalid(error.problems)
        }
    }

    /// The token in the cloud-configs of an installed Kairos. The provider installs only the form that
    /// it derives from an edgevpn token, which lacks the owner key.
    static var installedToken: NetworkToken? {
        let found = ["/oem", "/usr/local/cloud-config"].flatMap { files(in: $0, depth: 0) }
        return found.isEmpty ? nil : (try? CloudConfigInput(found))?.settings.token
    }

    /// Reads the files in `--cloud-config`, and its directories recursively.
    package init(_ locations: Setting) throws(CommandFailure) {
        var files: [CloudConfigFile] = []
        for location in locations.values {
            var status = stat()
            guard stat(location, &status) == 0 else { continue }
            if status.st_mode & S_IFMT == S_IFDIR {
                files += Self.files(in: location, depth: 0)
            } else {
                files.append(try Self.file(location, saidBy: locations))
            }
        }
        guard !files.isEmpty else {
            throw .invalid([
                locations.problem(
                    "no cloud-config found in \(locations.values.joined(separator: ", "))",
                    fix: "specify a directory with *.yaml files that begin with #cloud-config")
            ])
        }
        try self.init(files)
    }

    private static func file(_ path: String, saidBy locations: Setting) throws(CommandFailure)
        -> CloudConfigFile
    {
        do throws(ReadFailure) {
            let file = try read(path)
            guard !file.isMarked else { return file }
        } catch {
            throw .invalid([
                locations.problem(
                    "cannot read \(path): \(error.reason)", fix: "specify a readable file")
            ])
        }
        throw .invalid([
            ConfigError(
                path: path, line: 1, message: "the cloud-config header is missing",
                fix: "begin the file with the line #cloud-config")
        ])
    }

    /// Scans a directory as Kairos does (kairos-sdk, `collector.Scan`): depth first in name order,
    /// and only `.yaml` and `.yml` files with the cloud-config header.
    private static func files(in directory: String, depth: Int) -> [CloudConfigFile] {
        // Symlinked directories are not followed, so this only guards against unreasonable depth.
        guard depth < 16 else { return [] }
        return directoryEntries(directory).flatMap { name -> [CloudConfigFile] in
            let path = "\(directory)/\(name)"
            var status = stat()
            guard lstat(path, &status) == 0 else { return [] }
            if status.st_mode & S_IFMT == S_IFDIR { return files(in: path, depth: depth + 1) }
            guard path.hasSuffix(".yaml") || path.hasSuffix(".yml") else { return [] }
            guard let file = try? read(path), file.isMarked else {
                ProcessLog.log(.warning, "skipping \(path): it does not begin with #cloud-config")
                return []
            }
            return [file]
        }
    }

    /// Kairos skips files of 2 MiB or more.
    private static let limit = 1 << 21

    private static func read(_ path: String) throws(ReadFailure) -> CloudConfigFile {
        let bytes = try readFile(path, limit: limit)
        guard bytes.count < limit else { throw ReadFailure(reason: "the file is 2 MiB or larger") }
        return CloudConfigFile(
            name: path, text: String(decoding: normalizedText(bytes), as: UTF8.self))
    }
}

extension CloudConfigInput {
    /// The cloud-config's options, which have the lowest precedence.
    package var presets: [NodeOption: Setting] {
        var presets = settings.options
        if let token = settings.token {
            presets[.token] = Setting(option: .token, values: [token.text], path: "cloud-config")
        }
        return presets
    }

    /// The errors that keep the node from starting, unless another source overrides those options.
    package var optionProblems: [ConfigError] {
        guard let token = settings.token else { return [] }
        var sources = ConfigSources()
        sources.presets = settings.options
        do throws(CommandFailure) {
            let resolved = try SettingsLoader(flags: [:], configFile: nil, environment: [:])
                .resolve(sources)
            return StartCheck(resolved).addressProblem(token.ipv4Range).map { [$0] } ?? []
        } catch {
            return error.problems
        }
    }

    /// Warns about settings that have no effect with `up --cloud-config`.
    package func warn() {
        for warning in settings.warnings { ProcessLog.log(.warning, "\(warning)") }
        guard settings.plainK3s != nil || settings.plainK0s != nil else { return }
        ProcessLog.log(
            .warning,
            "the cloud-config enables Kubernetes without mesh coordination, so `up` "
                + "does not start it; start it yourself, or use the Kairos provider")
    }

    /// Writes what the cluster of `up --cloud-config` needs from the cloud-config.
    func storeSettings(for config: DaemonOptions) throws(CommandFailure) {
        do throws(HostFailure) {
            if config.clusterKind == Datastore.k3s.kind {
                try storeK3sSettings(directory: config.k3sConfigDirectory)
                warnOfUnusedVariables(config)
            }
            if config.clusterKind == Datastore.k0s.kind { try storeK0sSettings() }
            if config.clusterKind.isKubernetes { try storeStageHooks() }
        } catch {
            throw .operating("\(error)", fix: "fix that error")
        }
    }

    /// Only K3s' service reads the files that hold `k3s.env` and `k3s-agent.env`.
    private func warnOfUnusedVariables(_ config: DaemonOptions) {
        guard settings.k3s.environment.values.contains(where: { !$0.isEmpty }) else { return }
        let setup = DatastoreSetup(
            config: config, stateDirectory: nil, apiNames: { _ in [] }, gate: [])
        guard Datastore.k3s.k3s?(setup).processManager == .supervise else { return }
        ProcessLog.log(
            .warning,
            "k3s.env and k3s-agent.env have no effect, because K3s does not run as a service "
                + "here; install K3s with its installer")
    }

    package func storeK3sSettings(directory: String?) throws(HostFailure) {
        let files = K3sRoleSettings(directory: directory ?? K3sSettings.defaultConfigDirectory)
        for role in K3sRoleFiles.Role.allCases {
            try files.store(
                DatastoreRole(role), settings: settings.k3s.settings[role] ?? [],
                variables: settings.k3s.environment[role] ?? [])
        }
    }

    package func storeK0sSettings() throws(HostFailure) {
        for role in K3sRoleFiles.Role.allCases {
            try K0sRoleSettings().store(
                DatastoreRole(role), arguments: settings.k0s.arguments[role] ?? [],
                variables: settings.k0s.environment[role] ?? [])
        }
    }

    /// Writes the hooks that run Kairos' bootstrap stages.
    package func storeStageHooks() throws(HostFailure) {
        for (name, script) in settings.stages?.hooks ?? [:] {
            let path = "\(BootstrapHooks.generatedDirectory)/\(name)"
            try updateFile(path, Array(script.utf8))
            guard chmod(path, 0o700) == 0, access(path, X_OK) == 0 else {
                throw HostFailure("cannot make \(path) executable")
            }
        }
    }

    /// After a recovery or live boot, forces a temporary identity and no cluster, regardless of
    /// other settings. The machine's regular identity may have voted.
    func restrictForLiveBoot(_ config: inout DaemonOptions) {
        guard boot != .installed else { return }
        config.clusterKind = .none
        config.clusterRole = .none
        config.stateDirectory = Self.liveBootStateDirectory
        let what = boot == .recovery ? "in recovery mode" : "from live media or the network"
        ProcessLog.log(
            .notice,
            "this machine booted \(what): the node joins the mesh but not the cluster, "
                + "and never votes")
    }
}

extension DatastoreRole {
    package init(_ role: K3sRoleFiles.Role) {
        self = role == .server ? .server : .agent
    }
}

extension BootKind {
    /// The boot mode of the running system.
    package static var present: BootKind {
        func text(_ path: String) -> String? {
            (try? readFile(path, limit: 65_536)).map { String(decoding: $0, as: UTF8.self) }
        }
        let variables = "/sys/firmware/efi/efivars/"
        // systemd's boot loader interface: four bytes of attributes, followed by UTF-16.
        let vendor = "4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
        let partition = text("\(variables)LoaderDevicePartUUID-\(vendor)")
        let entry = text("\(variables)LoaderEntrySelected-\(vendor)")
        return BootKind(
            commandLine: text("/proc/cmdline") ?? "",
            loaderEntry: partition == nil
                ? nil : entry.map { $0.filter { $0.isASCII && ($0.isLetter || $0.isNumber) } } ?? ""
        )
    }
}
