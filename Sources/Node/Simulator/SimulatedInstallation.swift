import ClusterPlan
import MeshBase
import NetAddress

extension SimulatedDatastores {
    /// What one machine stores besides its data.
    struct Installation {
        /// The servers' addresses at the last probe.
        var servers: [IPAddress] = []
        var checkpoint: RestoreCheckpoint?
        /// How a start fails while a restore keeps the datastore stopped.
        var pause: StartFailure?
        /// Whether a reset waits for its commit.
        var isReset: Bool = false
        /// Whether the server has run since before a rotation of the server token.
        var hasOutdatedToken: Bool = false
        private(set) var version: String = "v1.30.0+k3s1"
        private var previous: (version: String, until: BootInstant) = ("", .zero)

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
