import ClusterHost
import ClusterModel
import Configuration
import Glibc
import HostNetwork
import LinuxIO
import Logging
import MeshBase
import MeshNode
import ProcessSupport
import Runtime
import Synchronization

/// Periodically checks whether the host firewall accepts traffic from the mesh, and reports it if
/// not. With `--open-firewall`, it then has the reconciler open the firewall.
package actor FirewallService: Service {
    private let runtime: NodeRuntime
    private let probe: InputProbe
    private let interface: String
    private let config: DaemonOptions
    private let logger: Logger
    /// The policies that have not been tried yet, narrowest first.
    private var openings: [OpeningPolicy] = [.defaultDeny, .possibleDrop]

    /// The finding for this machine's `status`.
    fileprivate nonisolated let finding = Mutex<Diagnostic?>(nil)

    /// Firewalls rarely change, but an operator who fixes one needs quick feedback.
    private static let interval = Duration.seconds(60)
    private static let blockedInterval = Duration.seconds(5)
    private static let addressInterval = Duration.seconds(1)
    /// Time for the reconciler to add its rules.
    private static let openingInterval: Duration = .seconds(2)

    /// `nil` without an interface.
    package init?(_ config: DaemonOptions, _ service: NodeService, _ logger: Logger) {
        guard let interface = config.interfaceName, let probe = service.inputProbe else {
            return nil
        }
        runtime = service.runtime
        self.probe = probe
        self.interface = interface
        self.config = config
        self.logger = logger
    }

    package func run() async throws {
        while !Task.isCancelled {
            let pause = await refresh()
            try? await Task.sleep(for: pause)
        }
    }

    /// - Returns: the delay until the next check.
    @discardableResult func refresh() async -> Duration {
        guard let (own, unused) = await runtime.probeAddresses() else {
            return FirewallService.addressInterval
        }
        // A UDP probe would be delivered to the application, so only TCP is probed.
        let exposed = (runtime.exposure?.ports ?? []).map(\.port).filter { $0.transport == .tcp }
        let services = await datastorePorts() + exposed
        // Without a datastore, the DNS server's port represents all ports.
        let ports = services.isEmpty ? [.udp(53)] : services
        guard let dropped = await probe.dropped(ports, at: own, from: unused) else {
            return FirewallService.interval
        }
        if config.opensFirewall, !dropped.isEmpty, !openings.isEmpty {
            let policy = openings.removeFirst()
            runtime.host?.update { $0.opensInput = policy }
            return FirewallService.openingInterval
        }
        await report(dropped)
        await publish(services.isEmpty ? [] : dropped)
        return dropped.isEmpty ? FirewallService.interval : FirewallService.blockedInterval
    }

    /// Returns the datastore ports that must be reachable on this machine. Until a role is
    /// assigned, assumes the role that the configuration allows.
    private func datastorePorts() async -> [ServicePort] {
        guard config.clusterRole != .none else { return [] }
        let present = await runtime.status().cluster.role
        let required = config.clusterKind.ports(
            of: present ?? (config.clusterRole == .agent ? .agent : .server),
            usesVXLAN: access("/sys/class/net/flannel.1", F_OK) == 0)
        let optional = config.clusterKind.optionalPorts
        guard !optional.isEmpty else { return required }
        let listening = ListeningPorts.present("tcp", or: await runtime.status().ipv4)
        return required
            + optional.filter(listening.contains).map { .tcp($0) }.filter { !required.contains($0) }
    }

    /// Updates the finding and logs any change.
    private func report(_ dropped: [ServicePort]) async {
        var found: Diagnostic?
        if !dropped.isEmpty {
            let remedies = try? await runBlocking { [interface, runtime] in
                runtime.privileges.firewallRemedies(interface: interface)
            }
            let hostname = runtime.options.hostname
            found = Diagnostic(
                .firewallDrops, text(dropped, of: hostname),
                about: Remedy.Machine(nil, name: hostname),
                remedy: remedy(running: remedies))
        }
        let former = finding.withLock { exchange(&$0, with: found) }
        guard found != former else { return }
        guard let found else { return logger.notice("the firewall accepts traffic from the mesh") }
        logger.warning("\(found.message)")
    }

    /// - Parameter commands: `nil` if neither nft nor iptables can list the rules.
    private func remedy(running commands: [FirewallCommand]?) -> Remedy {
        guard let commands else {
            return Remedy(
                .manual(
                    "add a rule that accepts traffic from \(interface); neither nft nor iptables "
                        + "is available to find the chain"))
        }
        return commands.isEmpty
            ? Remedy(.manual("check the prerouting chains and rp_filter; no input chain drops it"))
            : Remedy(running: commands, nodeCanOpen: !config.opensFirewall)
    }

    /// Publishes the result to peers, unless no port has ever been blocked.
    private func publish(_ dropped: [ServicePort]) async {
        let id = await runtime.status().id
        let wasPublished = await runtime.clusterFacts(FirewallReport.key).contains {
            $0.owner == id
        }
        guard wasPublished || !dropped.isEmpty else { return }
        let report = FirewallReport(dropped: dropped)
        await runtime.publish(FirewallReport.key, report.encoded)
    }
}

extension RunningNode {
    /// Returns the firewall findings of all live nodes, this node first.
    func firewallFindings(_ status: NodeStatus) async -> [Diagnostic] {
        let present = Set(status.peers.filter { $0.state == .alive }.map(\.id))
        let others = await runtime.clusterFacts(FirewallReport.key).compactMap {
            entry -> Diagnostic? in
            guard present.contains(entry.owner),
                let report = try? FirewallReport(decoding: entry.value), !report.dropped.isEmpty
            else { return nil }
            let machine = Remedy.Machine(
                entry.owner, name: status.names[entry.owner] ?? entry.owner.short)
            return Diagnostic(
                .firewallDrops, text(report.dropped, of: machine.name), about: machine,
                remedy: Remedy(.run(.doctor, on: .machine(machine))))
        }
        return [firewall?.finding.withLock { $0 }].compactMap { $0 } + others
    }
}

private func text(_ ports: [ServicePort], of host: String) -> String {
    "the firewall of \(host) drops \(ports.words) from the mesh"
}
