import ClusterModel
import MeshBase
import NetAddress

extension SimulatedDatastores {
    /// What one machine stores besides its data.
    struct Installation {
        /// The servers' addresses at the last probe.
        var servers: [IPAddress] = []
        var checkpoint: RestoreCheckpoint?
        var pause: PauseKind?
        var isStartRecorded: Bool = false
        /// Whether the data has wrong values. The other servers find that before this one does.
        var isDamaged: Bool = false
        var probesUntilDamageIsFound: Int = 0
        /// Whether a reset waits for its commit.
        var isReset: Bool = false
        /// Whether the server has run since before a rotation of the server token.
        var hasOutdatedToken: Bool = false
        var machine: OwnMachine = OwnMachine()
        /// Whether a disruption budget keeps a pod on this machine.
        var isDrainBlocked: Bool = false
        /// Whether the pods have left since the Node was cordoned.
        private(set) var isDrained: Bool = false
        private(set) var version: String = "v1.30.0+k3s1"
        private var previous: (version: String, until: BootInstant) = ("", .zero)

        mutating func take(_ step: ChangeStep) -> HostReport {
            switch step {
            case .snapshot, .reboot: break
            case .drain(_, let isFirstPass):
                if machine.cordon == .none { machine.cordon = .own }
                isDrained = !isFirstPass && !isDrainBlocked
                if !isDrained { return .stepTaken(obstacle: "the pod default/web is stopping") }
            case .uncordon:
                if machine.cordon == .own { machine.cordon = .none }
                isDrained = false
            }
            return .stepTaken(obstacle: nil)
        }

        /// A kubelet reports its version well after K3s has restarted.
        mutating func install(_ next: String, at now: BootInstant) {
            previous = (kubeletVersion(at: now), now + .seconds(12))
            version = next
        }

        func kubeletVersion(at now: BootInstant) -> String {
            now < previous.until ? previous.version : version
        }
    }
}
