import Foundation

/// The load of a running lab. All tests start at once, so without scheduling a two-core machine
/// would run dozens of clusters and all would time out.
struct LabLoad: Sendable {
    /// Clusters have their own budget, so that small labs can run alongside them.
    enum Kind: Hashable, CaseIterable, Sendable {
        case mesh, cluster
    }

    let kind: Kind
    let weight: Int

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

/// Admits labs in FIFO order as capacity becomes available.
actor LabScheduler {
    static let shared = LabScheduler(cores: ProcessInfo.processInfo.activeProcessorCount)

    private var free: [LabLoad.Kind: Int]
    private let budget: [LabLoad.Kind: Int]
    private var waiting: [LabLoad.Kind: [(weight: Int, begin: CheckedContinuation<Void, Never>)]]

    /// Two cores can run two clusters of three machines or one of five, plus three usual labs,
    /// which mostly wait on timers.
    init(cores: Int) {
        budget = [.mesh: cores + 1, .cluster: 3 * cores]
        free = budget
        waiting = [:]
    }

    /// Waits for capacity and reserves it until ``end(_:)``. A load larger than the budget runs
    /// alone.
    func begin(_ load: LabLoad) async {
        let weight = weight(of: load)
        if waiting[load.kind, default: []].isEmpty, free[load.kind, default: 0] >= weight {
            free[load.kind, default: 0] -= weight
            return
        }
        await withCheckedContinuation { begin in
            waiting[load.kind, default: []].append((weight, begin))
        }
    }

    func end(_ load: LabLoad) {
        free[load.kind, default: 0] += weight(of: load)
        for kind in LabLoad.Kind.allCases {
            while let next = waiting[kind]?.first, next.weight <= room(for: kind) {
                free[kind, default: 0] -= next.weight
                waiting[kind]?.removeFirst()
                next.begin.resume()
            }
        }
    }

    /// Clusters take longest, so their budget doubles once the small labs are done.
    private func room(for kind: LabLoad.Kind) -> Int {
        free[kind, default: 0] + (kind == .cluster && isFree(.mesh) ? budget[kind, default: 0] : 0)
    }

    var waitingCount: Int { waiting.values.reduce(0) { $0 + $1.count } }

    func isFree(_ kind: LabLoad.Kind) -> Bool { free[kind] == budget[kind] }

    private func weight(of load: LabLoad) -> Int {
        min(load.weight, budget[load.kind, default: 1])
    }
}
