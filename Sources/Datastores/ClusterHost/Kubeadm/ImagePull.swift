import ClusterModel
import Synchronization

/// Pulls the control plane's images before a machine requests to join. A join has a time limit, and
/// keeps other servers from joining.
final class ImagePull: Sendable {
    private enum State {
        case idle, finished
        case running(images: [Substring])
    }

    /// Holds kubeadm's configuration during the pull.
    private let file: String
    private let state: Mutex<State> = Mutex(.idle)

    init(file: String) { self.file = file }

    /// Starts a pull if images are missing. A failed pull does not prevent the join: a worker needs
    /// few of the images, and `kubeadm join` reports any that a server lacks.
    ///
    /// - Throws: the progress, while the pull is running.
    func advance() throws(HostFailure) {
        guard let present = try? Containerd.images() else { return }
        if case .idle = state.withLock({ $0 }) { try? start(having: present) }
        guard case .running(let images) = state.withLock({ $0 }) else {
            return state.withLock { $0 = .idle }
        }
        throw HostFailure(
            "pulling container images (\(images.count(where: present.contains)) of \(images.count) done)"
        )
    }

    private func start(having present: Set<Substring>) throws {
        let kubeadm = KubeadmProgram(interrupt: -1)
        let text = try KubeadmConfiguration.load().imagesText(version: try kubeadm.version().text)
        try writeFile(file, Array(text.utf8))
        let images = try kubeadm.run(["config", "images", "list", "--config", file]).split(
            separator: "\n")
        guard !present.isSuperset(of: images) else { return removeFile(file) }
        state.withLock { $0 = .running(images: images) }
        startThread(named: "evpn-images") { [self] in
            _ = try? KubeadmProgram(interrupt: -1).run(
                ["config", "images", "pull", "--config", file], limit: .seconds(86_400))
            removeFile(file)
            state.withLock { $0 = .finished }
        }
    }
}
