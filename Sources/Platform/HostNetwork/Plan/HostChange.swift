import LinuxIO
import NetAddress

/// One step from the observed state towards the desired state.
package enum HostChange: Hashable, Sendable {
    case bringUp(UInt32)
    case addAddress(InterfaceAddress, UInt32)
    case removeAddress(InterfaceAddress, UInt32)
    case addRoute(KernelRoute)
    case removeRoute(KernelRoute)
    case addRule(KernelRule)
    case removeRule(KernelRule)
    /// Replaces the tables in one transaction.
    case loadTables([NFTable])
    case deleteTable(NFTable.Name)
    case setSysctl(Sysctl)
    /// Removes a sysctl from the journal, after writing `value` if there is one.
    case restoreSysctl(String, value: String?)
    /// Runs a command that adds a rule to another program's firewall.
    case open([String])
    case close([String])
    case claim(String)
    case release(String)
}

extension DesiredState {
    /// The changes that are safe to make now, in order. The caller applies them, observes the host
    /// and asks again, until none are left.
    ///
    /// This is what makes forwarding fail closed. It is turned on only after the tables were observed
    /// in the kernel, it is turned off if they cannot be loaded, and they are deleted last.
    ///
    /// - Parameter skipped: changes that have failed, and are not tried again.
    package func changes(from host: HostState, skipping skipped: Set<HostChange> = [])
        -> [HostChange]
    {
        let isConfined = isConfined(on: host)
        let exitClaim = Journal.exitClaim(intent.interface)
        let isClaimed = host.journal.claims.contains(exitClaim)
        var changes: [HostChange] = intent.exit != nil && !isClaimed ? [.claim(exitClaim)] : []
        let loads = pendingLoads(on: host).filter { !skipped.contains($0) }
        let isLoading = !loads.isEmpty
        changes += loads
        // A strict reverse path filter would drop the mesh's packets between a new policy rule and
        // the sysctl that makes it consider marks.
        let early = sysctls.filter {
            $0.name == Sysctl.validMark && host.sysctls[$0.name] != $0.value
        }
        .map(HostChange.setSysctl)
        changes += early
        // Addresses bring routes of their own, which have to be observed first.
        let onInterface = interfaceChanges(host).filter { !skipped.contains($0) }
        changes += onInterface.isEmpty ? routingChanges(host) : onInterface
        if !isLoading {
            changes += sysctlChanges(host, to: sysctls + (isConfined ? forwardingSysctls : []))
                .filter { !early.contains($0) }
            changes +=
                host.firewall?.changes(
                    for: flows.filter { isConfined || !$0.isForwarded },
                    owned: Opening.names(for: intent), claims: host.journal.claims) ?? []
        }
        changes.removeAll(where: skipped.contains)
        guard changes.isEmpty, host.firewall != nil else { return changes }

        let wanted = Set(tables.map(\.name))
        changes = host.tables.keys.filter {
            !wanted.contains($0) && !($0.isIngress && intent.keepsIngress)
                && !($0.isZoneBlock && intent.keepsZoneBlock)
        }
        .sorted { $0.description < $1.description }.map { .deleteTable($0) }
        if intent.exit == nil, isClaimed { changes.append(.release(exitClaim)) }
        return changes.filter { !skipped.contains($0) }
    }

    /// Each purpose has its own transaction, so that a table that the kernel rejects does not keep
    /// the others out.
    func pendingLoads(on host: HostState) -> [HostChange] {
        NFTable.names(for: intent.interface).reversed()
            .map { name in tables.filter { $0.name.table == name } }
            .filter { $0.contains { $0.outline != host.tables[$0.name] } }.map { .loadTables($0) }
    }

    func isConfined(on host: HostState) -> Bool {
        tables.allSatisfy { $0.name.isZoneBlock || $0.outline == host.tables[$0.name] }
    }

    /// New addresses come first, because the kernel deletes routes with an interface's last address.
    private func interfaceChanges(_ host: HostState) -> [HostChange] {
        guard intent.isRunning, let link = host.link(named: intent.interface) else { return [] }
        let stale = link.addresses.filter {
            intent.retiredAddresses.contains($0) && !intent.addresses.contains($0)
        }
        var changes: [HostChange] = link.isUp ? [] : [.bringUp(link.index)]
        changes += intent.addresses.filter { !link.addresses.contains($0) }
            .map { .addAddress($0, link.index) }
        return changes + stale.map { .removeAddress($0, link.index) }
    }

    /// Routes come before the rules that lead to them, and additions before removals.
    private func routingChanges(_ host: HostState) -> [HostChange] {
        let ownsExitTable = PolicyRouting.ownsExitTable(intent, on: host)
        let pinned = PinnedRoutes.table(for: intent.interface)
        var present = Set(host.routes.map(\.effect))
        let wanted = Set(routes.map(\.effect))
        let guardMetric = LeakGuard.metric(for: intent.interface)
        let stale = host.routes.filter { route in
            if route.isLeakGuard {
                return route.metric == guardMetric && !intent.keepsLeakGuard
                    && !wanted.contains(route.effect)
            }
            let isOwn =
                route.table == PolicyRouting.exitTable
                ? ownsExitTable
                : route.table == pinned || route.origin == .node && route.uses(topology.mesh)
            return isOwn && !wanted.contains(route.effect)
        }
        let presentRules = Set(host.rules.map(\.effect))
        let staleRules = host.rules.filter {
            ($0.table == pinned || PolicyRouting.owns($0, intent, on: host))
                && !rules.contains($0.effect)
        }
        let missing = routes.filter { present.insert($0.effect).inserted }
        // A table holds only one route to a destination.
        let replaced = stale.filter { old in
            let isExclusive =
                old.table == pinned
                || old.table == PolicyRouting.exitTable && old.destination.length > 0
            return isExclusive
                && missing.contains { $0.table == old.table && $0.destination == old.destination }
        }
        var changes: [HostChange] =
            replaced.map { .removeRoute($0) } + missing.map { .addRoute($0) }
        changes += rules.filter { !presentRules.contains($0) }.map { .addRule($0) }
        changes += staleRules.map { .removeRule($0) }
        return changes + stale.filter { !replaced.contains($0) }.map { .removeRoute($0) }
    }

    private func sysctlChanges(_ host: HostState, to wanted: [Sysctl]) -> [HostChange] {
        let names = Set(wanted.map(\.name))
        // Other tunnels rely on the mark check without having set it.
        let hasOtherTunnel = host.rules.contains {
            $0.isInverted && !PolicyRouting.owns($0, intent, on: host)
        }
        let restored: [HostChange] = host.journal.sysctls.reversed()
            .filter { !names.contains($0.name) }.map { entry in
                let original = host.originalValue(of: entry.name)
                let isKept =
                    original == host.sysctls[entry.name]
                    || entry.name == Sysctl.validMark && hasOtherTunnel
                return .restoreSysctl(entry.name, value: isKept ? nil : original)
            }
        return restored + wanted.filter { host.sysctls[$0.name] != $0.value }.map { .setSysctl($0) }
    }
}

extension KernelRoute {
    /// The route without the fields that do not affect where packets go.
    fileprivate var effect: KernelRoute {
        KernelRoute(
            destination, hops: hops, kind: kind, table: table, metric: isLeakGuard ? metric : 0)
    }
}

extension KernelRule {
    fileprivate var effect: KernelRule {
        var rule = self
        rule.origin = .node
        return rule
    }
}
