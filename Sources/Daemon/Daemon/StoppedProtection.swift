import Configuration
import HostNetwork
import LinuxIO
import Membership
import MeshBase
import MeshNode
import Operations
import ProcessSupport
import Runtime
import Storage

/// Keeps the kill switch and the mesh's unreachable routes in the kernel while no node runs.
///
///     installed and stored options -> LastingSettings --+
///                                                       +--> HostIntent(stopped:) -> kernel
///     ProtectionRecord, or the running node's intent ---+
///
/// The boot applies that intent, a clean stop leaves it behind, and `set` and `unset` reduce it.
package enum StoppedProtection {
    /// The only argument of the command that the service manager runs before the network starts.
    package static let bootArgument: String = "internal-boot-guard"

    /// Returns an exit status.
    package static func applyAtBoot() -> Int32 {
        let loader = SettingsLoader(
            flags: [:], configFile: InstalledService.configFile, environment: [:])
        let files = try? loader.readFiles()
        let location =
            files.flatMap { try? loader.stateLocation($0) }
            ?? (try? StateLocation.find(chosen: nil))
        let record = location.flatMap { ProtectionRecord.load(inDirectory: $0.path) }
        let complete = try? loader.readAll()
        let options = (complete ?? files).flatMap {
            loader.lastingOptions($0.sources, policy: record?.policy ?? [:])
        }
        var settings = LastingSettings(
            options?.settings ?? NodeSettings(hostname: ""), isInstalled: true)
        if complete == nil || options == nil, let record {
            settings.hasKillSwitch = record.hasKillSwitch
            settings.acceptedNetworks = record.protection.networks.subnets
            settings.routesClusterNetwork = true
        }
        guard let interface = options.map(\.interfaceName) ?? record?.interface else { return 0 }
        var protection = record?.protection ?? HostProtection()
        if record == nil, let options, let token = try? loader.readToken(options) {
            // Only a node can tell whether the LAN uses the IPv4 range.
            protection.networks.ranges = [MeshAddressing.prefix(meshID: token.meshID)]
        }
        let failures = HostCleanup.protectAtBoot(
            HostIntent(stopped: interface, protection, settings, isBoot: true))
        for failure in failures { printError("error: \(failure.message)") }
        do {
            try keepRoutesFromNetworkd()
        } catch {
            printError("error: \(error)")
            return 1
        }
        return failures.isEmpty ? 0 : 1
    }

    /// By default, systemd-networkd deletes other programs' routes when it configures a link.
    private static func keepRoutesFromNetworkd() throws(SystemCallError) {
        guard SystemFile.realPath("/run/systemd") != nil else { return }
        let directory = "/run/systemd/networkd.conf.d"
        try SystemFile.makeDirectory(directory)
        try SystemFile.write(
            "[Network]\nManageForeignRoutes=no\n", to: "\(directory)/10-edgevpn-swift.conf")
    }

    /// Removes what a change of a stopped node's options has ended. Returns what failed.
    static func release(
        after change: OptionChange, _ loader: SettingsLoader, _ sources: ConfigSources,
        stateDirectory: String
    ) -> [String] {
        let record = ProtectionRecord.load(inDirectory: stateDirectory)
        guard let options = loader.lastingOptions(sources, policy: record?.policy ?? [:]),
            let interface = record?.interface
                ?? (sources.areInstalled ? options.interfaceName : nil)
        else { return [] }
        let changed = Set(change.options)
        let settings = LastingSettings(options.settings, isInstalled: true)
        let networks = record?.protection.networks ?? ProtectedNetworks()
        let remaining = networks.remaining(under: settings).all
        let changesRoutes = !changed.isDisjoint(with: [.acceptRoutes, .clusterNetwork])
        let changesExit = !changed.isDisjoint(with: [.exitNode, .exitFallback])
        let changesDNS = !changed.isDisjoint(with: [.dns, .dnsIntegration])
        return HostCleanup.release(
            interface, killSwitch: changesExit && !settings.hasKillSwitch,
            zone: changesDNS && (options.dns == .off || options.dnsIntegration == .off),
            networks: changesRoutes ? networks.all.filter { !remaining.contains($0) } : []
        ).map(\.message)
    }

    /// Removes the routes and the DNS rules of the mesh that a stopped node leaves.
    static func releaseMesh(stateDirectory: String) {
        guard let record = ProtectionRecord.load(inDirectory: stateDirectory) else { return }
        let networks = record.protection.networks
        _ = HostCleanup.release(
            record.interface, killSwitch: false, zone: true,
            networks: networks.all + [networks.serviceRange].compactMap { $0 })
    }
}

extension ConfigSources {
    /// Uses the files that were read, because the sandbox hides them from a running node.
    fileprivate var areInstalled: Bool { files.first?.path == InstalledService.configFile }
}

extension SettingsLoader {
    /// Resolves the options without the sources that belong to one run. Returns `nil` if they are
    /// invalid.
    package func lastingOptions(_ sources: ConfigSources, policy: [String: [String]])
        -> DaemonOptions?
    {
        var lasting = ConfigSources()
        lasting.stored = sources.stored
        if configFile == InstalledService.configFile {
            lasting.files = sources.files
            lasting.presets = sources.presets
        }
        guard let own = try? resolve(lasting) else { return nil }
        return EffectiveOptions(own, from: lasting, policy: policy).resolved.options
    }
}

/// Passes the lasting settings to the host reconciler, just before the node stops.
struct LastingSettingsService: Service {
    let settings: SettingsController
    let runtime: NodeRuntime

    func run() async {
        while (try? await Task.sleep(for: .seconds(86_400))) != nil {}
        let policy = await runtime.read { $0.machines.policyOptions }
        await publish(policy: policy)
    }

    func publish(policy: [String: [String]]) async {
        let current = await settings.currentSettings()
        // Stored values that are valid only together with a flag must hold too.
        let options =
            current.loader.lastingOptions(current.inputs.sources, policy: policy) ?? current.config
        let lasting = LastingSettings(
            options.settings, isInstalled: current.inputs.sources.areInstalled)
        runtime.host?.update { $0.lasting = lasting }
    }
}
