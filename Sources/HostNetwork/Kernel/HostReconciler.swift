import Glibc
import LinuxIO
import MeshBase
import Synchronization

/// Keeps the host's network configuration equal to an intent, on a thread of its own.
///
///     netlink and nftables events, a new intent, a slow poll
///          |
///     HostState (observed) + HostIntent -> DesiredState -> [HostChange] -> kernel
///          |
///     HostStatus, for the node and for `doctor`
package final class HostReconciler: Sendable {
    /// A backstop for changes that cause no event.
    private static let pollInterval: Duration = .seconds(30)
    /// While there is a problem, or a legacy iptables firewall matters.
    private static let quickPollInterval: Duration = .seconds(2)
    private static let sysctlInterval: Duration = .seconds(1)
    /// Limits the load when another program keeps undoing our changes, and still restores a table
    /// within a second.
    private static let pauseLimit: Duration = .milliseconds(400)

    private struct Shared {
        var intent: HostIntent
        var status: HostStatus = HostStatus()
        var hasStopped: Bool = false
        var cleanup: EndGuard?
    }

    private let shared: Mutex<Shared>
    /// Held for a whole pass, so the control thread never takes it.
    private let convergence: Mutex<Convergence> = Mutex(Convergence())
    private let bell: Doorbell
    private let log: @Sendable (_ text: String, _ isProblem: Bool) -> Void

    package init(
        _ intent: HostIntent, log: @escaping @Sendable (_ text: String, _ isProblem: Bool) -> Void
    ) throws(SystemCallError) {
        shared = Mutex(Shared(intent: intent))
        bell = try Doorbell()
        self.log = log
    }

    package var status: HostStatus { shared.withLock { $0.status } }

    /// Applies the intent once, and returns when the interface, the routes and our tables are in place.
    ///
    /// - Parameter cleansUpAfterCrash: whether a child process removes everything if this one is killed.
    package func start(cleansUpAfterCrash: Bool) throws(SystemCallError) -> HostStatus {
        let intent = shared.withLock { $0.intent }
        try? EndGuard.awaitEarlier(lockPath: HostCleanup.lockPath(intent.interface))
        if cleansUpAfterCrash {
            let cleanup = try HostCleanup.startGuard(for: intent)
            shared.withLock { $0.cleanup = cleanup }
        }
        convergence.withLock { pass(&$0, intent, readsFirewall: intent.openPort != nil) }
        return status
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
        let (old, new) = shared.withLock { shared in
            let old = shared.intent
            edit(&shared.intent)
            shared.intent.retiredAddresses.formUnion(
                Set(old.addresses).subtracting(shared.intent.addresses))
            return (old, shared.intent)
        }
        guard new != old else { return }
        if new.addresses != old.addresses, let netlink = try? Netlink(),
            let index = netlink.index(of: new.interface)
        {
            // The pass reports a failure.
            for address in new.addresses where !old.addresses.contains(address) {
                try? netlink.addAddress(address, to: index)
            }
        }
        bell.ring()
    }

    /// Removes everything but the interface and its addresses.
    ///
    /// - Parameter keepsKillSwitch: whether traffic stays blocked for the next run, if it is now.
    package func stop(keepsKillSwitch: Bool = false) {
        let (intent, cleanup) = shared.withLock { shared in
            defer { shared.cleanup = nil }
            shared.hasStopped = true
            return (shared.intent, shared.cleanup)
        }
        bell.ring()
        var final = intent.removal
        if keepsKillSwitch, intent.exit?.blocks == true {
            (final.exit, final.addresses) = (intent.exit, intent.addresses)
            final.exit?.path = .nowhere
        }
        convergence.withLock { convergence in
            (convergence.tables, convergence.firewall) = (nil, nil)
            pass(&convergence, final)
        }
        _ = cleanup?.release()
    }

    private func loop(_ onChange: () -> Void) throws {
        let routing = try NetlinkEvents(.routing)
        // Without nftables in the kernel, there is nothing to watch.
        let filter = try? NetlinkEvents(.nftables)
        let poller = try Poller()
        for descriptor in [bell.descriptor, routing.descriptor, filter?.descriptor] {
            if let descriptor { try poller.add(descriptor, token: 0) }
        }
        var nextPoll = BootInstant.zero
        var pause = Duration.zero
        while true {
            let began = SystemClock.boot()
            let isRung = bell.answer()
            let isRouted = !routing.drain().isEmpty
            let changedTables = filter.map { $0.drainTables() } ?? []
            let before = status
            let wake = convergence.withLock { convergence -> BootInstant? in
                guard let intent = shared.withLock({ $0.hasStopped ? nil : $0.intent }) else {
                    return nil
                }
                let isPoll = nextPoll <= began
                let own = Set(NFTable.names(for: intent.interface))
                let hasOwnChanged = changedTables?.isDisjoint(with: own) != true
                let hasOtherChanged = changedTables?.isSubset(of: own) != true
                let hasTables = convergence.desired?.tables.isEmpty == false
                if hasOwnChanged || isPoll && hasTables { convergence.tables = nil }
                if hasOtherChanged || isPoll { convergence.firewall = nil }
                if isRung || isRouted || isPoll || hasOwnChanged
                    || hasOtherChanged && convergence.usesFirewall || !convergence.sysctlsHold
                {
                    pass(&convergence, intent)
                    let backoff =
                        convergence.applied.isEmpty ? pause / 2 : pause + .milliseconds(20)
                    pause = min(max(backoff, SystemClock.boot() - began), Self.pauseLimit)
                    let isUrgent =
                        status.findings.contains(where: \.isProblem)
                        || convergence.usesFirewall && HostFirewall.usesLegacyTables
                    let due = began + (isUrgent ? Self.quickPollInterval : Self.pollInterval)
                    nextPoll = isPoll ? due : min(nextPoll, due)
                }
                let hasSilentSysctls = convergence.desired.map {
                    !($0.sysctls + $0.forwardingSysctls).isEmpty
                }
                return hasSilentSysctls == true
                    ? min(nextPoll, began + Self.sysctlInterval) : nextPoll
            }
            guard let wake else { return }
            if status != before { onChange() }
            usleep(UInt32(clamping: Int(pause / .microseconds(1))))
            _ = poller.wait(until: wake)
        }
    }

    private func pass(
        _ convergence: inout Convergence, _ intent: HostIntent, readsFirewall: Bool = true
    ) {
        let before = status
        let loaded = convergence.desired?.tables
        var after = before
        do throws(NetlinkError) {
            after = try convergence.run(intent, readsFirewall: readsFirewall)
        } catch {
            after.findings = [
                HostFinding(subject: .interface, text: "\(error)", fix: "check `dmesg` for details")
            ]
        }
        shared.withLock { $0.status = after }
        for change in convergence.applied {
            switch change {
            case .open(let command):
                log("opened the firewall: \(command.joined(separator: " "))", false)
            case .loadTables(let tables) where tables == loaded:
                log("another program changed our firewall rules; restored them", true)
            default: continue
            }
        }
        for finding in after.findings where !before.findings.contains(finding) {
            log("\(finding.text); \(finding.fix)", finding.isProblem || finding.subject == .exit)
        }
    }
}
