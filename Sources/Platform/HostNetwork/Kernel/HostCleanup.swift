import Glibc
import LinuxIO
import MeshBase
import NetAddress

/// Removes what a process left on the host because it was killed.
package enum HostCleanup {
    /// The argument of the child that cleans up. `INTERFACE TABLE HAS-DNS` follows, where
    /// the table is that of a tunnel's policy rules, or 0.
    package static let guardArgument: String = "internal-host-guard"

    /// What ``removeLeftovers(of:)`` found.
    package struct Result: Sendable {
        /// The interfaces whose leftovers were removed.
        package var cleaned: [String] = []
        /// The interfaces that a running process still uses.
        package var running: [String] = []
        package var failures: [Diagnostic] = []
    }

    static func lockPath(_ interface: String) -> String {
        RunDirectory.file(Journal.exitClaim(interface)) + ".lock"
    }

    static func startGuard(for intent: HostIntent) throws(SystemCallError) -> CleanupGuard {
        try SystemFile.makeDirectory(RunDirectory.path)
        let table = intent.tunnel.flatMap { $0.hasRules ? $0.table : nil } ?? 0
        let words = [intent.interface, "\(table)", "\(intent.tunnel?.hasDNS ?? false)"]
        return try CleanupGuard(
            ["/proc/self/exe", guardArgument] + words, lockPath: lockPath(intent.interface))
    }

    /// The child: waits until its parent has exited, cleans up, and returns an exit status.
    package static func runGuard(_ words: [String]) -> Int32 {
        guard words.count == 3, let table = UInt32(words[1]) else { return 2 }
        var intent = HostIntent(interface: words[0])
        intent.tunnel = TunnelIntent(routes: [], table: table, hasRules: table != 0)
        intent.keepsIngress = true
        intent.keepsLeakGuard = true
        intent.keepsZoneBlock = true
        CleanupGuard.waitForParentExit()
        if words[2] == "true" { TunnelDNS.unregister(interface: words[0]) }
        var convergence = Convergence()
        return (try? convergence.run(intent))?.findings.isEmpty == true ? 0 : 1
    }

    /// Applies the intent of a stopped node, unless a node has run since the boot. Returns what failed.
    package static func protectAtBoot(_ intent: HostIntent) -> [Diagnostic] {
        do throws(NetlinkError) {
            let mark = PersistentDevice.mark(intent.interface)
            let links = try Netlink().interfaces()
            if links.contains(where: { $0.name == intent.interface || $0.alias == mark }) {
                return []
            }
            var convergence = Convergence()
            return try convergence.run(intent, readsFirewall: false).failures
        } catch {
            return [Diagnostic(.hostUnreadable, "\(error)", remedy: .readKernelLog)]
        }
    }

    /// Removes parts of a stopped node's protection, and adds nothing. Returns what failed.
    ///
    /// - Parameter networks: the destinations that no longer need to be unreachable.
    package static func release(
        _ interface: String, killSwitch: Bool, zone: Bool, networks: [IPPrefix]
    ) -> [Diagnostic] {
        guard killSwitch || zone || !networks.isEmpty else { return [] }
        do throws(NetlinkError) {
            let netlink = try Netlink()
            // Another node may use the interface now.
            if try netlink.interfaces().contains(where: { $0.name == interface && $0.hasCarrier }) {
                return []
            }
            let (metric, pinned) = (
                LeakGuard.metric(for: interface), PinnedRoutes.table(for: interface)
            )
            for route in try netlink.routes()
            where route.kind == .unreachable && networks.cover(route.destination) {
                let isOwn = route.isLeakGuard && route.metric == metric || route.table == pinned
                if isOwn { try netlink.remove(route) }
            }
            for name in NFTable.allNames()
            where zone && name.table == NFTable.zonePrefix + interface {
                try? NFTable.delete(name)
            }
            guard killSwitch else { return [] }
            var intent = HostIntent(interface: interface)
            intent.keepsIngress = true
            intent.keepsLeakGuard = true
            intent.keepsZoneBlock = true
            var convergence = Convergence()
            return try convergence.run(intent).failures
        } catch {
            return [Diagnostic(.hostUnreadable, "\(error)", remedy: .readKernelLog)]
        }
    }

    /// Removes everything of `interface` and of every other interface that has left a trace,
    /// including the kill switch and an interface that was kept for a cluster's pods.
    package static func removeLeftovers(of interface: String?) throws(NetlinkError) -> Result {
        let netlink = try Netlink()
        let traces =
            RunDirectory.names + NFTable.allNames().map(\.table)
            + (try netlink.interfaces()).compactMap(\.alias)
        let prefixes =
            NFTable.prefixes + [
                Journal.sysctlPrefix, Journal.exitClaim(""), PersistentDevice.mark(""),
                RunDirectory.flowsPrefix,
            ]
        var names = Set([interface].compactMap { $0 })
        for prefix in prefixes {
            names.formUnion(
                traces.filter { $0.hasPrefix(prefix) }.map { String($0.dropFirst(prefix.count)) })
        }
        var result = Result()
        var runningMetrics: Set<UInt32> = []
        for name in names.sorted() {
            PersistentDevice.waitForPreviousGuard(name)
            let links = try netlink.interfaces()
            guard !links.contains(where: { $0.name == name && $0.hasCarrier }) else {
                result.running.append(name)
                runningMetrics.insert(LeakGuard.metric(for: name))
                continue
            }
            ResolverIntegration.removeLeftovers(interface: name)
            unlink(RunDirectory.file(RunDirectory.flowsPrefix + name))
            let kept = PersistentDevice.find(name, among: links)
            if let kept { try netlink.removeLink(kept.index) }
            var convergence = Convergence()
            result.failures += try convergence.run(HostIntent(interface: name)).findings
            if kept != nil || !convergence.applied.isEmpty { result.cleaned.append(name) }
        }
        // These routes may be the only trace of an interface, and do not reveal its name.
        for route in try netlink.routes()
        where route.isLeakGuard && !runningMetrics.contains(route.metric) {
            try netlink.remove(route)
        }
        return result
    }
}
