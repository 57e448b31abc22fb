import Foundation

/// What a lab costs while it runs. All tests begin at once; without turns a machine with two cores
/// carries dozens of clusters at a time, and none of them comes up in time.
struct LabLoad: Sendable {
    /// Clusters wait for clusters only, so that small labs run beside them.
    enum Kind: Hashable, CaseIterable, Sendable {
        case mesh, cluster
    }

    let kind: Kind
    let weight: Int

    /// A few nodes that mostly wait.
    static let usual = LabLoad(kind: .mesh, weight: 1)

    /// Many nodes at once: ten weigh as much as a usual lab more.
    static func nodes(_ count: Int) -> LabLoad {
        LabLoad(kind: .mesh, weight: 1 + count / 10)
    }

    /// Keeps the processors busy, or measures what others would disturb.
    static let busy = LabLoad(kind: .mesh, weight: .max)

    /// Machines with a datastore each.
    static func cluster(machines: Int) -> LabLoad {
        LabLoad(kind: .cluster, weight: machines)
    }
}

/// Lets labs begin in the order in which they asked, as soon as those that run leave room.
actor LabTurns {
    static let shared = LabTurns(cores: ProcessInfo.processInfo.activeProcessorCount)

    private var free: [LabLoad.Kind: Int]
    private let budget: [LabLoad.Kind: Int]
    private var waiting: [LabLoad.Kind: [(weight: Int, begin: CheckedContinuation<Void, Never>)]]

    /// Two cores carry three machines of one cluster beside three of another, or five of one; and
    /// three usual labs, which wait for timers most of the time.
    init(cores: Int) {
        budget = [.mesh: cores + 1, .cluster: 3 * cores]
        free = budget
        waiting = [:]
    }

    /// Waits for room and takes it; ``end(_:)`` gives it back. What is larger than the budget runs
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

    /// Clusters take longest, and get twice the room once the small labs are done.
    private func room(for kind: LabLoad.Kind) -> Int {
        free[kind, default: 0] + (kind == .cluster && isFree(.mesh) ? budget[kind, default: 0] : 0)
    }

    var waitingCount: Int { waiting.values.reduce(0) { $0 + $1.count } }

    func isFree(_ kind: LabLoad.Kind) -> Bool { free[kind] == budget[kind] }

    private func weight(of load: LabLoad) -> Int {
        min(load.weight, budget[load.kind, default: 1])
    }
}
