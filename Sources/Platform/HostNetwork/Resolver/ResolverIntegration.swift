import Configuration
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import Synchronization

/// Points the host's resolver at this node, and undoes that.
///
///     observe    ResolvConfMount, ResolvConfDiversion, ResolvconfRecord, ResolvedLink, LocalZone,
///                ResolverEnvironment
///     decide     ResolverPlan
///     apply      the first five again
///     verify     a query to the first server in resolv.conf
///
/// The files would outlive a killed node, so a child process (the guard) restores them when the node
/// exits. systemd-resolved forgets a link when the interface is deleted. The guard first installs the
/// ``ZoneBlock``, so that queries for mesh names do not reach the host's own servers.
package final class ResolverIntegration: Sendable {
    /// The guard's first argument; the interface name and the zone follow.
    package static let guardArgument = "internal-resolver-guard"

    private let reverseZones: [String]
    private let mount: ResolvConfMount
    private let diversion: ResolvConfDiversion
    private let record: ResolvconfRecord
    private let link: ResolvedLink
    private let tell: @Sendable (String, _ isProblem: Bool) -> Void
    /// Has its own lock, because a pass holds the other one while it runs programs.
    private let desired: Mutex<(goal: ResolverGoal, isSet: Bool)>
    private let session = Mutex(Session())

    private static let usesMusl: Bool =
        SystemFile.text("/bin/sh")?.utf8.prefix(4_096).contains("/ld-musl-".utf8) == true

    private struct Session {
        var endGuard: CleanupGuard?
        /// Observing it scans /proc, so it is kept until resolv.conf changes.
        var environment: (value: ResolverEnvironment, file: ResolvConf?, isCovered: Bool)?
        /// Only keeps the log from repeating itself.
        var logged: (goal: ResolverGoal, outcome: Result<DNSIntegrationMode, IntegrationProblem>)?
        /// The other nodes in the last pass; also only for the log.
        var others: [LocalZone] = []
        var hasEnded = false
        /// The settings with which a lookup has worked.
        var verified: (goal: ResolverGoal, method: DNSIntegrationMode)?
        var failedLookups: Int = 0
        var fallsBack: Bool = false
        var needsMount: Bool = false
        var hasLink: Bool = false
    }

    /// - Parameters:
    ///   - isAutomatic: integrates only where that breaks nothing.
    ///   - interface: the TUN device's name; empty without one.
    ///   - reverseZones: of the overlay, without final dots.
    ///   - tell: logs one sentence.
    package init(
        _ choice: DNSIntegrationMode, isAutomatic: Bool, interface: String, zone: String,
        reverseZones: [String],
        tell: @escaping @Sendable (String, _ isProblem: Bool) -> Void
    ) {
        var goal = ResolverGoal(
            choice: choice, interface: interface, zone: zone, domains: [], servers: [])
        goal.isAutomatic = isAutomatic
        desired = Mutex((goal, false))
        mount = ResolvConfMount(interface: interface)
        diversion = ResolvConfDiversion(mount: mount)
        record = ResolvconfRecord(interface: interface)
        link = ResolvedLink(interface: interface)
        self.reverseZones = reverseZones
        self.tell = tell
    }

    /// Stores the desired state for the next ``converge()``. Never blocks.
    ///
    /// - Parameters:
    ///   - servers: the node's overlay addresses that listen on port 53.
    ///   - suffixes: domains outside the zone that the node resolves as well.
    func setServers(_ servers: [IPAddress], suffixes: [String]) {
        desired.withLock { desired in
            desired.goal.servers = servers
            desired.goal.domains = reverseZones + suffixes
            desired.isSet = true
        }
    }

    /// Runs one pass. It may run programs, but not on a converged host. It sleeps only while
    /// another node changes the resolver.
    ///
    /// - Returns: the method in use, or why there is none; `nil` if there is nothing to do.
    func converge() -> Result<DNSIntegrationMode, IntegrationProblem>? {
        let (goal, isSet) = desired.withLock { $0 }
        guard isSet, goal.choice != .off else { return nil }
        return session.withLock { session -> Result<DNSIntegrationMode, IntegrationProblem>? in
            guard !session.hasEnded else { return nil }
            var goal = goal
            // musl uses the first response from any listed server, and resolvconf also lists the others.
            if goal.choice == .auto, Self.usesMusl, let file = ResolvConf.current,
                file.owner == .resolvconf,
                !file.nameServers.contains(where: \.isLoopback)
            {
                session.fallsBack = true
            }
            goal.fallsBack = session.fallsBack
            var hasChanged = false
            var outcome: Result<DNSIntegrationMode, IntegrationProblem>?
            _ = ResolverLock.holding(ResolverLock.hostPath, waiting: 2) {
                // A failed diversion takes the most rounds: unmount, divert, undo that, and mount.
                for _ in 0..<4 where outcome == nil {
                    goal.needsMount = session.needsMount
                    let host = observe(goal, &session)
                    let plan = ResolverPlan(goal, host)
                    outcome = apply(plan, goal, &session)
                    // Other nodes' starts and stops are no outside changes.
                    hasChanged = !plan.steps.isEmpty && host.others == session.others
                    session.others = host.others
                }
            }
            if case .success(let method) = outcome { outcome = verify(method, goal, &session) }
            guard let outcome else { return .failure(.pending) }
            defer { session.logged = (goal, outcome) }
            let isNew = session.logged?.outcome != outcome
            switch outcome {
            case .success(let method):
                if isNew {
                    tell(outcome.finding.text, false)
                } else if hasChanged, session.logged?.goal == goal {
                    tell(
                        "restored the DNS settings (\(method.rawValue)) after an outside change",
                        false)
                }
            case .failure(let problem):
                let finding = problem.finding
                if isNew {
                    tell(
                        "not configuring the system resolver: \(finding.message)",
                        finding.level >= .problem)
                }
            }
            return outcome
        }
    }

    /// Returns `nil` if another pass is needed, possibly with another method.
    private func verify(
        _ method: DNSIntegrationMode, _ goal: ResolverGoal, _ session: inout Session
    ) -> Result<DNSIntegrationMode, IntegrationProblem>? {
        if let known = session.verified, known == (goal, method) { return .success(method) }
        let server = ResolvConf.current?.nameServers.first
        let nodes = goal.servers + LocalZone.all.flatMap(\.servers)
        if let server,
            nodes.contains(server) || DNSQuery.resolves(zone: goal.zone, at: server)
        {
            (session.verified, session.failedLookups) = ((goal, method), 0)
            return .success(method)
        }
        // A local cache needs a moment to reload its settings.
        session.failedLookups += 1
        guard session.failedLookups >= 3 else { return nil }
        // Unless the operator requests it, a local DNS server behind resolvconf is not bypassed.
        guard goal.choice == .auto, method != .file,
            !(goal.isAutomatic && method == .resolvconf && server?.isLoopback == true),
            goal.servers.contains(where: { DNSQuery.resolves(zone: goal.zone, at: $0) })
        else { return .failure(.lookupFails) }
        tell("mesh names do not resolve with \(method.rawValue); overriding resolv.conf", false)
        session.fallsBack = true
        return nil
    }

    private func observe(_ goal: ResolverGoal, _ session: inout Session) -> ResolverState {
        let (others, stopping) = Self.observeOtherNodes(than: goal.interface)
        var host = mount.observe()
        diversion.observe(&host)
        (host.others, host.stopping) = (others, stopping)
        host.hasDnsmasq = ChildCommand.find("dnsmasq") != nil
        host.record = record.observe(host.file)
        if host.mounted != nil, host.file?.origin?.contains("NetworkManager") == true {
            let path = ResolvConf.networkManagerPath
            host.announced = SystemFile.text(path).map { ResolvConf($0, realPath: path) }
        }
        // Another node's mount may cover the link to the uplink file.
        let paths = [host.file?.path, SystemFile.linkTarget(ResolvConfMount.originalFile)]
        if goal.method(for: host.file) == .resolved || paths.contains(ResolvConf.uplinkPath) {
            host.link = link.observe()
            session.hasLink = true
        }
        let isCovered = host.mounted != nil || host.diversion != nil
        if let known = session.environment, (known.file, known.isCovered) == (host.file, isCovered),
            !known.value.isBooting
        {
            host.environment = known.value
        } else {
            host.environment = ResolverEnvironment.observe()
            session.environment = (host.environment, host.file, isCovered)
        }
        return host
    }

    /// Also removes the settings of a node that was killed together with its guard.
    private static func observeOtherNodes(than interface: String) -> (
        running: [LocalZone], stopping: [LocalZone]
    ) {
        let zones = LocalZone.all.filter { $0.interface != interface }
        guard !zones.isEmpty, let links = try? Netlink().interfaces() else { return (zones, []) }
        // A TUN interface has a carrier while a process has it open.
        let running = Set(links.filter(\.hasCarrier).map(\.name))
        let stopping = zones.filter { zone in
            guard !running.contains(zone.interface) else { return false }
            let lock = ResolverLock.path(ofNode: zone.interface)
            return ResolverLock.holding(lock, waiting: 0) {
                removeFiles(interface: zone.interface)
            } != true
        }
        return (zones.filter { running.contains($0.interface) }, stopping)
    }

    private func apply(
        _ plan: ResolverPlan, _ goal: ResolverGoal, _ session: inout Session
    ) -> Result<DNSIntegrationMode, IntegrationProblem>? {
        let needsGuard = [.success(.file), .success(.resolvconf), .success(.resolved)]
            .contains(plan.outcome)
        let removes = plan.outcome != .success(.resolved) && !plan.steps.isEmpty
        do throws(IntegrationProblem) {
            // The lock comes first: a node in another network namespace may use the same files.
            if needsGuard || removes, session.endGuard == nil {
                session.endGuard = try startGuard(zone: goal.zone)
            }
            // Other nodes must know this one before resolv.conf lists it, or it becomes their upstream.
            if case .success = plan.outcome, !goal.interface.isEmpty {
                try? LocalZone(
                    interface: goal.interface, zone: goal.zone, domains: goal.domains,
                    servers: goal.servers
                ).publish()
            }
            for step in plan.steps {
                switch step {
                case .mount(let text, let original): try mount.mount(text, original: original)
                case .rewriteMounted(let text): try mount.rewrite(text)
                case .unmount(let replacement): try mount.unmount(replacement: replacement)
                case .divert(let writer, let text, let original):
                    do throws(IntegrationProblem) {
                        try diversion.begin(writer, text: text, original: original)
                    } catch {
                        tell(
                            "cannot configure \(writer.rawValue), so using a mount: \(error)", false
                        )
                        session.needsMount = true
                        return nil
                    }
                case .endDiversion: try diversion.end()
                case .addRecord(let text): try record.add(text)
                case .deleteRecord: try record.delete()
                case .setLink(let settings): try link.set(settings)
                case .revertLink: try link.revert()
                }
            }
            if case .failure = plan.outcome { LocalZone.remove(interface: goal.interface) }
            return plan.outcome
        } catch {
            return .failure(error)
        }
    }

    private func startGuard(zone: String) throws(IntegrationProblem) -> CleanupGuard {
        do throws(SystemCallError) {
            try SystemFile.makeDirectory(RunDirectory.path)
            return try CleanupGuard(
                ["/proc/self/exe", Self.guardArgument, link.interface, zone],
                lockPath: ResolverLock.path(ofNode: mount.tag), timeout: 0)
        } catch {
            throw error.code == EWOULDBLOCK ? .locked : .system(error)
        }
    }

    /// Removes everything; later passes do nothing.
    func undo() {
        let goal = desired.withLock { $0.goal }
        session.withLock { session in
            session.hasEnded = true
            if session.hasLink { try? link.revert() }
            guard let endGuard = session.endGuard else {
                return LocalZone.remove(interface: goal.interface)
            }
            session.endGuard = nil
            if let text = mount.observe().overwrite(ownServers: goal.servers) {
                _ = ResolverLock.cleaningUp { try? mount.unmount(replacement: text) }
            }
            if !endGuard.release() {
                _ = ResolverLock.cleaningUp { Self.removeFiles(interface: goal.interface) }
            }
        }
    }

    /// Removes what a node left behind when its guard was killed too. The node must not be running.
    static func removeLeftovers(interface: String) {
        _ = ResolverLock.cleaningUp { removeFiles(interface: interface) }
        try? ResolvedLink(interface: interface).revert()
    }

    /// Returns whether it succeeded. The caller holds the host's lock.
    private static func removeFiles(interface: String) -> Bool {
        let mount = ResolvConfMount(interface: interface)
        let isUnmounted = (try? mount.unmount()) != nil
        let isRestored = (try? ResolvConfDiversion(mount: mount).end()) != nil
        let record = ResolvconfRecord(interface: interface)
        let isDeleted = record.observe(ResolvConf.current) == nil || (try? record.delete()) != nil
        LocalZone.remove(interface: interface)
        return isDeleted && isUnmounted && isRestored
    }

    /// The guard's main function: waits for the node to exit, cleans up, and returns an exit code.
    package static func runGuard(_ arguments: [String]) -> Int32 {
        guard arguments.count == 2 else { return 2 }
        // Prepared now, because queries reach the LAN from the moment at which the interface is gone.
        let block = IPFamily.allCases.filter { _ in !arguments[0].isEmpty }.map {
            ZoneBlock.table(for: arguments[1], interface: arguments[0], $0)
        }
        CleanupGuard.waitForParentExit()
        for table in block { try? NFTable.load([table]) }
        return ResolverLock.cleaningUp { removeFiles(interface: arguments[0]) } ? 0 : 1
    }
}
