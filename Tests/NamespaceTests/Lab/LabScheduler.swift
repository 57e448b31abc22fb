import Foundation
import Prerequisites

/// The load of a running lab. All tests start at once, so without scheduling a two-core machine
/// would run dozens of clusters and all would time out.
struct LabLoad: Sendable {
    /// Clusters have their own budget, so that small labs can run alongside them.
    enum Kind: Hashable, CaseIterable, Sendable {
        case mesh, cluster
    }

    let kind: Kind
    let weight: Int

    /// Waits minutes for a protocol timer and uses almost no CPU time, so it starts at once.
    static let waiting = LabLoad(kind: .mesh, weight: 0)

    /// A few mostly idle nodes.
    static let usual = LabLoad(kind: .mesh, weight: 1)

    /// Many nodes. Every ten add the weight of one usual lab.
    static func nodes(_ count: Int) -> LabLoad {
        LabLoad(kind: .mesh, weight: 1 + count / 10)
    }

    /// Saturates the CPUs, or takes measurements that other labs would disturb.
    static let busy = LabLoad(kind: .mesh, weight: .max)

    /// Machines with a datastore each.
    static func cluster(machines: Int) -> LabLoad {
        LabLoad(kind: .cluster, weight: machines)
    }
}

/// Admits labs as capacity becomes available.
///
/// Each kind has a base budget that any machine can carry. Most labs wait on timers, so the budgets
/// grow while CPU time is free and shrink when it is not. A slow machine stays at the base.
actor LabScheduler {
    static let shared: LabScheduler = {
        let cores: Int = ProcessInfo.processInfo.activeProcessorCount
        let scheduler = LabScheduler(
            cores: cores, maximumExtra: setting("LAB_EXTRA", default: 8 * cores))
        Task { await scheduler.followCPUUsage() }
        return scheduler
    }()

    private struct Request {
        let weight: Int
        /// Whether the lab's suite has already run a lab, and so was waiting for that one.
        let continuesSuite: Bool
        let begin: CheckedContinuation<Void, Never>

        /// Serialized suites and heavy labs take longest, so they must not be left for the end.
        func precedes(_ other: Request) -> Bool {
            continuesSuite == other.continuesSuite ? weight > other.weight : continuesSuite
        }
    }

    private let meshBase: Int
    private let clusterBase: Int
    private let maximumExtra: Int
    private var running: [LabLoad.Kind: [Int]] = [:]
    private var waiting: [LabLoad.Kind: [Request]] = [:]
    private var startedSuites: Set<String> = []
    /// The weight that free CPU time adds to the cluster budget.
    private(set) var extra: Int = 0

    /// Two cores can always run two clusters of three machines or one of five, plus three usual
    /// labs.
    init(cores: Int, maximumExtra: Int) {
        meshBase = cores + 1
        clusterBase = 3 * cores
        self.maximumExtra = maximumExtra
    }

    /// Waits for capacity and reserves it until ``end(_:in:)``.
    func begin(_ load: LabLoad, in suite: String) async {
        guard load.weight > 0 else { return }
        await withCheckedContinuation { begin in
            let request = Request(
                weight: weight(of: load), continuesSuite: startedSuites.contains(suite),
                begin: begin)
            let queue: [Request] = waiting[load.kind, default: []]
            let position: Int = queue.firstIndex(where: request.precedes) ?? queue.endIndex
            waiting[load.kind, default: []].insert(request, at: position)
            admit()
        }
    }

    func end(_ load: LabLoad, in suite: String) {
        if let index = running[load.kind]?.firstIndex(of: weight(of: load)) {
            running[load.kind]?.remove(at: index)
        }
        startedSuites.insert(suite)
        admit()
    }

    /// Adjusts the budgets to the fraction of CPU time that was in use during the last second.
    /// The threshold leaves room for bursts, such as a cluster that starts.
    func adjust(toCPUUsage usage: Double) {
        let hasRoom: Bool = usage < 0.7 && !hasExclusiveLab
        extra = hasRoom ? min(extra + 1, maximumExtra) : max(extra - 2, 0)
        admit()
    }

    var waitingCount: Int { waiting.values.reduce(0) { $0 + $1.count } }

    /// The total weight of the running labs of a kind.
    func used(_ kind: LabLoad.Kind) -> Int { running[kind, default: []].reduce(0, +) }

    private func admit() {
        for kind in LabLoad.Kind.allCases {
            while let next = waiting[kind]?.first, used(kind) + next.weight <= budget(for: kind) {
                running[kind, default: []].append(next.weight)
                waiting[kind]?.removeFirst()
                next.begin.resume()
            }
        }
    }

    /// Clusters take longest, so their budget doubles before that of the small labs grows, and
    /// also when the small labs are done.
    private func budget(for kind: LabLoad.Kind) -> Int {
        let extra: Int = hasExclusiveLab ? 0 : extra
        switch kind {
        case .mesh: return meshBase + max(extra - clusterBase, 0) / 2
        case .cluster: return clusterBase + max(extra, used(.mesh) == 0 ? clusterBase : 0)
        }
    }

    /// Whether a lab that fills the base mesh budget is running or next. It shares the machine
    /// with no other mesh lab, because all namespaces share the CPUs and the neighbor table.
    private var hasExclusiveLab: Bool {
        running[.mesh, default: []].contains(meshBase) || waiting[.mesh]?.first?.weight == meshBase
    }

    private func weight(of load: LabLoad) -> Int {
        min(load.weight, load.kind == .mesh ? meshBase : clusterBase)
    }

    private func followCPUUsage() async {
        var previous: CPUTimes = .current
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            let times: CPUTimes = .current
            adjust(toCPUUsage: times.usage(since: previous))
            previous = times
        }
    }
}
