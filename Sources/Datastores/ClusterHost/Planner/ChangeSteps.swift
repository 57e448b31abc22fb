import Cryptography
import ClusterModel
import FoundationEssentials
import Glibc
import MeshBase

/// Takes the planner's steps on this machine. Runs on the executor's thread.
final class ChangeSteps {
    private let driver: any DatastoreDriver
    private let settings: ClusterExecutor.Settings
    private var drain: NodeDrain?
    /// The last failure that was logged, because the planner repeats a step every second.
    private var lastFailure: String = ""
    private let bootID: String = (try? readWord("/proc/sys/kernel/random/boot_id")) ?? ""

    init(driver: any DatastoreDriver, settings: ClusterExecutor.Settings) {
        self.driver = driver
        self.settings = settings
    }

    func take(_ step: ChangeStep) -> HostReport {
        do throws(HostFailure) {
            let obstacle = try perform(step, try HostRecord(in: settings.directory))
            lastFailure = ""
            return .stepTaken(obstacle: obstacle)
        } catch {
            if error.description != lastFailure { settings.log("cannot \(step.action): \(error)") }
            lastFailure = error.description
            return .failed(reason: error.cause)
        }
    }

    /// - Parameter node: this machine's Node, if the datastore has one.
    func describe(_ node: DatastoreNode?) -> OwnMachine {
        var machine = OwnMachine()
        machine.boot = sha256(Array(bootID.utf8)).prefix64
        guard let node, let cordon = node.cordon else { return machine }
        // After a quick reboot, the Node still has the previous kubelet's status.
        machine.isNodeReady = node.isReady && node.bootID ?? bootID == bootID
        let since = cordon.since.flatMap { try? Date($0, strategy: .iso8601) }
        machine.cordon = cordon.state(age: since.map { Int(Date().timeIntervalSince($0)) })
        return machine
    }

    private func perform(_ step: ChangeStep, _ record: HostRecord) throws(HostFailure) -> String? {
        let node = driver.kubernetes(record.role).map {
            NodeDrain(of: record.nodeName(in: settings.directory), api: $0)
        }
        switch step {
        case .snapshot:
            guard let etcd = driver.etcd else { break }
            try SnapshotStore(etcd: etcd, directory: settings.directory)
                .saveBeforeChange(at: UInt64(clamping: time(nil)))
        case .drain(let scope, let isFirstPass):
            if isFirstPass || drain == nil { drain = node }
            return try drain?.advance(scope)
        case .uncordon: try node?.uncordon()
        case .reboot:
            if record.role == .server { driver.etcd?.moveLeadership(from: nil, settings) }
            settings.inform("rebooting this machine")
            try runProgram("reboot", [], limit: 60_000).require("reboot")
        }
        return nil
    }
}

extension ChangeStep {
    fileprivate var action: String {
        switch self {
        case .snapshot: "take a snapshot before a planned change"
        case .drain: "drain this machine's Node"
        case .uncordon: "uncordon this machine's Node"
        case .reboot: "reboot this machine"
        }
    }
}
