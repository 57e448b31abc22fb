import MeshBase

/// A voter's last status, and when it arrived.
struct PeerReport: Hashable, Sendable {
    var status: PeerStatus
    var at: BootInstant
}

/// Which peers a node probes for their status and when, and what the voters have reported.
struct StatusProbes: Sendable {
    /// Keeps reachability changes from causing a flood of probes.
    private static let spacing: Duration = .milliseconds(200)

    /// Sorted.
    private(set) var reachable: [NodeID] = []
    private var reachableSet: Set<NodeID> = []
    var reports: [NodeID: PeerReport] = [:]
    private var last: BootInstant?
    private var next: BootInstant
    /// Where the next round of probes to non-voters begins.
    private var cursor: Int = 0

    init(at now: BootInstant) { next = now }

    var deadline: BootInstant? { reachable.isEmpty ? nil : next }

    func isReachable(_ node: NodeID) -> Bool { reachableSet.contains(node) }

    mutating func setReachable(_ nodes: Set<NodeID>, at now: BootInstant) {
        guard nodes != reachableSet else { return }
        if !nodes.isSubset(of: reachableSet) { scheduleEarly(at: now) }
        (reachable, reachableSet) = (nodes.sorted(), nodes)
    }

    mutating func scheduleEarly(at now: BootInstant) {
        let earliest = last.map { $0 + Self.spacing } ?? now
        next = min(next, max(earliest, now))
    }

    mutating func beginRound(at now: BootInstant, nextAfter interval: Duration) {
        (last, next) = (now, now + interval)
    }

    /// Returns up to `share` of `others`, in rotation.
    mutating func takeTurn(among others: [NodeID], share: Int) -> [NodeID] {
        let chosen = (0..<min(others.count, share)).map { others[(cursor + $0) % others.count] }
        cursor = others.isEmpty ? 0 : (cursor + chosen.count) % others.count
        return chosen
    }

    func fingerprint(into fingerprint: inout Fingerprint) {
        for peer in reachable { fingerprint.mix(peer) }
        for (peer, report) in reports.sorted(by: { $0.key < $1.key }) {
            fingerprint.mix(peer)
            fingerprint.mix(Int(report.status.bits))
            fingerprint.mix(report.at)
        }
        fingerprint.mix(last)
        fingerprint.mix(next)
        fingerprint.mix(cursor)
    }
}
