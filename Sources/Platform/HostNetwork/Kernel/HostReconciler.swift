import Glibc
import LinuxIO
import MeshBase
import MeshNode
import NetAddress
import Synchronization

/// Keeps the host's network configuration equal to an intent, on a thread of its own.
///
///     netlink and nftables events, a new intent, a slow poll
///          |
///     HostState (observed) + HostIntent -> DesiredState -> [HostChange] -> kernel
///          |
///     HostStatus, for the node and for `doctor`
package final class HostReconciler: Sendable {
    private struct Shared {
        var intent: HostIntent?
        var status: HostStatus = HostStatus()
        var hasStopped: Bool = false
        var cleanup: CleanupGuard?
        var resolver: ResolverIntegration?
        var isResolverPending: Bool = false
    }

    private let shared: Mutex<Shared>
    /// Held for a whole pass, so the control thread never takes it.
    private let convergence: Mutex<Convergence> = Mutex(Convergence())
    private let bell: Doorbell
    private let resolverFiles: FileWatch? = FileWatch()
    private let log: @Sendable (_ text: String, _ isWarning: Bool) -> Void

    /// - Parameter intent: `nil` for a node without an interface, which manages only the resolver.
    package init(
        _ intent: HostIntent?,
        log: @escaping @Sendable (_ text: String, _ isWarning: Bool) -> Void = { _, _ in }
    ) throws(SystemCallError) {
        shared = Mutex(Shared(intent: intent))
        bell = try Doorbell()
        self.log = log
    }

    package var status: HostStatus { shared.withLock { $0.status } }
    package var resolver: ResolverIntegration? { shared.withLock { $0.resolver } }

    /// Applies the intent once, and returns when the interface, the routes and our tables are in place.
    ///
    /// - Parameter cleansUpAfterCrash: whether a child process removes everything if this one is killed.
    package func start(cleansUpAfterCrash: Bool) throws(SystemCallError) -> HostStatus {
        guard let intent = shared.withLock({ $0.intent }) else { return status }
        try? CleanupGuard.waitForPreviousGuard(lockPath: HostCleanup.lockPath(intent.interface))
        try setCleansUpAfterCrash(cleansUpAfterCrash)
        convergence.withLock { pass(&$0, intent, readsFirewall: intent.openPort != nil) }
        return status
    }

    /// Starts or stops the child process that removes everything if this one is killed. Blocks.
    package func setCleansUpAfterCrash(_ isEnabled: Bool) throws(SystemCallError) {
        let (intent, current) = shared.withLock { ($0.intent, $0.cleanup) }
        guard let intent, isEnabled != (current != nil) else { return }
        let cleanup = isEnabled ? try HostCleanup.startGuard(for: intent) : nil
        shared.withLock { $0.cleanup = cleanup }
        current?.cancel()
    }

    /// Undoes the current resolver integration, and then creates the next one, which therefore
    /// observes the host's own configuration. Blocks.
    package func replaceResolver(with make: () -> ResolverIntegration?) {
        resolver?.undo()
        let next = make()
        shared.withLock { shared in
            shared.resolver = next
            shared.isResolverPending = next != nil
            shared.status.resolver = next == nil ? [] : [IntegrationProblem.pending.finding]
        }
        bell.ring()
    }

    /// Runs a pass, and returns when the current intent and DNS servers are in effect. Blocks.
    package func converge() {
        convergence.withLock { convergence in
            let intent = shared.withLock { $0.hasStopped ? nil : $0.intent }
            if let intent { pass(&convergence, intent) }
        }
        _ = convergeResolver()
    }

    /// Returns the delay until the next pass, if the integration is waiting for something.
    private func convergeResolver() -> Duration? {
        guard let resolver, let outcome = resolver.converge() else { return nil }
        shared.withLock { if $0.resolver === resolver { $0.status.resolver = [outcome.finding] } }
        if outcome != .failure(.pending),
            shared.withLock({ exchange(&$0.isResolverPending, with: false) })
        {
            bell.ring()
        }
        if outcome == .success(.file) {
            // Only its directory reports that resolv.conf was replaced.
            for path in [ResolvConf.path, "/etc"] + ResolvConfWriter.outputDirectories {
                resolverFiles?.add(path)
            }
        }
        guard case .failure(let problem) = outcome else { return nil }
        return problem.retryDelay
    }

    /// Repairs the host from now on.
    ///
    /// - Parameter onChange: called on the reconciler's thread when ``status`` has changed.
    package func watch(onChange: @escaping @Sendable () -> Void = {}) throws(SystemCallError) {
        try WorkerThread(name: "evpn-host") { [self] in
            do {
                try loop(onChange)
            } catch {
                log("changes by other programs will not be repaired: \(error)", true)
            }
        }.detach()
    }

    /// Changes the intent without waiting for a pass. New addresses can be bound when it returns.
    package func update(_ edit: (inout HostIntent) -> Void) {
        let change = shared.withLock { shared -> (old: HostIntent, new: HostIntent)? in
            guard let old = shared.intent else { return nil }
            var new = old
            edit(&new)
            new.retiredAddresses.formUnion(Set(old.addresses).subtracting(new.addresses))
            shared.intent = new
            return new == old ? nil : (old, new)
        }
        guard let (old, new) = change else { return }
        let added = new.addresses.filter { !old.addresses.contains($0) }
        if !added.isEmpty, let netlink = try? Netlink(),
            let index = netlink.index(of: new.interface)
        {
            // The pass reports a failure.
            for address in added { try? netlink.addAddress(address, to: index) }
        }
        bell.ring()
    }

    /// Points the host's resolver at these addresses, without waiting for a pass.
    ///
    /// - Parameter suffixes: domains outside the mesh's zone that the servers resolve as well.
    package func setDNSServers(_ servers: [IPAddress], suffixes: [String]) {
        guard let resolver else { return }
        resolver.setServers(servers, suffixes: suffixes)
        bell.ring()
    }

    /// Removes everything but the interface, and what must keep protecting the host.
    ///
    /// - Parameter isRestart: whether all protection stays until the next run, and not only that of
    ///   the lasting settings.
    package func stop(isRestart: Bool = false) {
        let (intent, cleanup) = shared.withLock { shared in
            defer { shared.cleanup = nil }
            shared.hasStopped = true
            return (shared.intent, shared.cleanup)
        }
        bell.ring()
        resolver?.undo()
        guard let intent else { return }
        var final = intent.removal
        if let ingress = intent.ingress {
            var lasting = intent.lasting
            // A kill switch that a flag or a fallback has turned off stays off.
            lasting.hasKillSwitch = lasting.hasKillSwitch && intent.exit?.blocks == true
            final = HostIntent(stopped: intent.interface, intent.protection, lasting)
            if isRestart {
                final.unreachable = intent.protection.sparingServers(intent.protection.networks.all)
                final.blockedZone = intent.protection.zone
            }
            if resolver == nil { final.blockedZone = nil }
            final.keepsIngress =
                isRestart || ingress.hasKubernetes || Self.hasDependents(intent.interface)
            // The addresses must go before the table that protects them.
            (final.isRunning, final.retiredAddresses) = (!final.keepsIngress, Set(intent.addresses))
        }
        if isRestart, intent.exit?.blocks == true {
            (final.exit, final.addresses) = (intent.exit, intent.addresses)
            final.exit?.path = .nowhere
        }
        convergence.withLock { convergence in
            (convergence.tables, convergence.firewall) = (nil, nil)
            pass(&convergence, final)
        }
        _ = cleanup?.release()
    }

    /// Whether the interface and its address outlive the node; see ``PersistentDevice``.
    private static func hasDependents(_ interface: String) -> Bool {
        guard let netlink = try? Netlink(), let index = netlink.index(of: interface) else {
            return false
        }
        return (try? DeviceDependents(of: index, netlink))?.isEmpty == false
    }

    private func loop(_ onChange: () -> Void) throws {
        let interface = shared.withLock { $0.intent?.interface } ?? ""
        let events = try HostEvents(bell, interface: interface, files: resolverFiles)
        var reported = status
        var schedule = PassSchedule()
        var wake = BootInstant.zero
        while true {
            let changes = events.wait(until: wake)
            let duePoll = schedule.nextPoll
            guard let next = convergence.withLock({ handle(changes, &$0, &schedule) }) else {
                return
            }
            func report() {
                let current = status
                if exchange(&reported, with: current) != current { onChange() }
            }
            report()
            let hasPolled = duePoll <= SystemClock.boot()
            if changes.network || changes.resolverFiles || hasPolled, let delay = convergeResolver()
            {
                schedule.poll(by: SystemClock.boot() + delay)
            }
            report()
            wake = min(next, schedule.nextPoll)
            usleep(UInt32(clamping: Int(schedule.pause / .microseconds(1))))
        }
    }

    /// Runs a pass if one is needed. Returns when to wake up next, or `nil` after ``stop``.
    private func handle(
        _ changes: HostEvents.Changes, _ convergence: inout Convergence,
        _ schedule: inout PassSchedule
    ) -> BootInstant? {
        let (intent, hasStopped) = shared.withLock { ($0.intent, $0.hasStopped) }
        guard !hasStopped else { return nil }
        let start = SystemClock.boot()
        if changes.otherTables, convergence.usesFirewall { schedule.pollSoon() }
        let isPoll = schedule.nextPoll <= start
        if changes.ownTables || isPoll && convergence.hasTables { convergence.tables = nil }
        if changes.otherTables || isPoll { convergence.firewall = nil }
        let hasVerdict = convergence.checkSubnets(at: start)
        if changes.network || changes.ownTables || isPoll || hasVerdict || !convergence.sysctlsHold
        {
            if let intent { pass(&convergence, intent) }
            schedule.recordPass(
                from: start, to: SystemClock.boot(), madeChanges: !convergence.applied.isEmpty)
        }
        if status.hasProblems
            || intent != nil && convergence.usesFirewall && HostFirewall.usesLegacyTables
        {
            schedule.pollQuickly(from: start)
        }
        return schedule.nextWake(
            after: start,
            checksSysctls: !convergence.sysctls.isEmpty || convergence.isWatchingSubnets)
    }

    private func pass(
        _ convergence: inout Convergence, _ intent: HostIntent, readsFirewall: Bool = true
    ) {
        let before = status
        var after = before
        var intent = intent
        // An earlier run's block stays until the system resolver uses the node.
        intent.keepsZoneBlock = shared.withLock { $0.isResolverPending && !$0.hasStopped }
        do throws(NetlinkError) {
            after = try convergence.run(intent, readsFirewall: readsFirewall)
        } catch {
            after.findings = [
                Diagnostic(.hostUnreadable, "\(error)", remedy: .readKernelLog)
            ]
        }
        shared.withLock { shared in
            after.resolver = shared.status.resolver
            shared.status = after
        }
        for case .open(let command) in convergence.applied {
            log("opened the firewall: \(command.joined(separator: " "))", false)
        }
        if convergence.hasRepairedTables {
            log("another program changed the node's firewall rules; restored them", true)
        }
        for finding in after.findings where !before.findings.contains(finding) {
            log(finding.message, finding.level > .detail)
        }
    }
}
