import LinuxIO
import MeshBase
import MeshNode
import NetAddress

/// Runs passes of the reconciler: observe, compare, apply, and again until nothing differs.
///
/// Reading other firewalls takes child processes, and seconds on a large Kubernetes node. Rules are
/// therefore read again only after an event, a change of ours, or the periodic poll.
struct Convergence {
    /// Enough for the longest chain of changes that wait for each other.
    private static let roundLimit: Int = 12

    /// `nil` when out of date.
    var tables: [NFTable.Name: NFTable.Outline]?
    /// `nil` when out of date.
    var firewall: HostFirewall?
    /// Whether the last pass depended on the rules of other programs. The first one does, because an
    /// earlier run may have left openings.
    private(set) var usesFirewall: Bool = true
    /// What the last pass required.
    private(set) var desired: DesiredState?
    /// What the last pass changed.
    private(set) var applied: [HostChange] = []
    /// Whether the last pass restored tables that another program had changed.
    private(set) var hasRepairedTables: Bool = false
    private var watch: TableWatch = TableWatch()
    /// Whether each feature that was probed is missing.
    private var probes: [KernelFeature: Bool] = [:]

    private var subnetWatch: SubnetWatch = SubnetWatch()
    private var watchedSubnets: [SubnetWatch.Subnet] = []
    private var echoProbes: [EchoProbe] = []
    private var nextSubnetCheck: BootInstant = .zero

    var isWatchingSubnets: Bool { !watchedSubnets.isEmpty }

    /// Probes the advertised subnets, at most once per second. Returns whether a verdict has changed.
    mutating func checkSubnets(at now: BootInstant) -> Bool {
        guard nextSubnetCheck <= now, let neighbors = isWatchingSubnets ? Netlink.neighbors() : []
        else { return false }
        nextSubnetCheck = now + .milliseconds(900)
        let former = subnetWatch.unresponsive
        let replies = Set(echoProbes.filter { $0.hasReply() }.map(\.host))
        let members = Set(desired?.intent.forwarding?.memberAddresses ?? [])
        let hosts = neighbors.filter { !members.contains($0.key.address) }
        let probes = subnetWatch.observe(hosts, replies: replies, in: watchedSubnets, at: now)
        for neighbor in probes { Netlink.probe(neighbor) }
        echoProbes = subnetWatch.pings.compactMap { EchoProbe($0) }
        return subnetWatch.unresponsive != former
    }

    var hasTables: Bool { desired?.tables.isEmpty == false }

    /// The sysctls that the last pass required and could set.
    private(set) var sysctls: [Sysctl] = []

    /// Whether they still have their values. The kernel announces changes of only some sysctls.
    var sysctlsHold: Bool { sysctls.allSatisfy { Sysctl.read($0.name) == $0.value } }

    /// Probes each feature when a plan first uses it, because a probe can load a kernel module.
    private mutating func plan(_ intent: HostIntent, on host: inout HostState) -> DesiredState {
        while true {
            host.missingFeatures = Set(probes.filter(\.value).keys)
            let desired = DesiredState(intent, on: host)
            let unknown = desired.usedFeatures.subtracting(probes.keys)
            for feature in unknown { probes[feature] = feature.isMissing() }
            if !unknown.contains(where: { probes[$0] == true }) { return desired }
        }
    }

    /// - Parameter readsFirewall: `false` leaves the firewalls of other programs to the next pass.
    mutating func run(_ intent: HostIntent, readsFirewall: Bool = true) throws(NetlinkError)
        -> HostStatus
    {
        let netlink = try Netlink()
        var failures: [HostChange: ChangeFailure] = [:]
        var skipped: Set<HostChange> = []
        var round = 0
        applied = []
        hasRepairedTables = false
        while true {
            round += 1
            var host = try HostState(readingFor: intent, netlink)
            host.tables = tables ?? NFTable.outlines(of: NFTable.names(for: intent.interface))
            tables = host.tables
            let desired = plan(intent, on: &host)
            self.desired = desired
            let isDisturbed = watch.observe(host, desired: desired)
            usesFirewall = usesFirewall || !desired.flows.isEmpty
            host.firewall = usesFirewall ? firewall : HostFirewall()
            var changes = desired.changes(from: host, skipping: skipped)
            if changes.isEmpty, host.firewall == nil, readsFirewall {
                firewall = HostFirewall.read() ?? HostFirewall()
                host.firewall = firewall
                changes = desired.changes(from: host, skipping: skipped)
            }
            guard !changes.isEmpty, round <= Self.roundLimit else {
                sysctls = (desired.sysctls + desired.forwardingSysctls).filter {
                    host.sysctls[$0.name] == $0.value
                }
                for load in desired.pendingLoads(on: host) where failures[load] == nil {
                    failures[load] = .other(
                        "the kernel has other rules than were loaded; another process may be changing them"
                    )
                }
                watchedSubnets = desired.watchedSubnets(on: host)
                var status = desired.status(of: host, failures: failures)
                status.add(unresponsive: subnetWatch.unresponsive, among: watchedSubnets)
                if host.firewall != nil, desired.flows.isEmpty { usesFirewall = status.hasOpenings }
                return status
            }
            for change in changes {
                failures[change] = change.apply(for: intent, netlink)
                if failures[change] == nil { applied.append(change) }
                switch change {
                case .loadTables, .deleteTable:
                    tables = nil
                    watch.recordOwnChange()
                    if isDisturbed, failures[change] == nil { hasRepairedTables = true }
                case .open, .close: firewall = nil
                default: if failures[change] == nil { continue }
                }
                // These run once in a pass. Tables that are then missing count as failed.
                skipped.insert(change)
            }
        }
    }
}
