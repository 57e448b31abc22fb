import ClusterHost
import ClusterModel
import Glibc
import NetAddress

/// Sends every Kubernetes request of the K3s driver to a real API server, which
/// Tests/FreshMachines/kubernetes has prepared, and prints each expectation that fails.
struct ClientCheck {
    /// Holds `admin.conf`, `kubelet.conf` and `ca.crt`.
    let directory: String
    let server: IPAddress
    /// The name of the server's Node, and the owner of `kubelet.conf`.
    let node: String
    var hasFailed: Bool = false

    /// A learner with K3s' finalizer and the bootstrap token below.
    private let ghost: String = "ghost-000000"
    private let token: K3sBootstrapToken? = K3sBootstrapToken("abcdef.0123456789abcdef")

    mutating func run() throws {
        let (admin, kubelet) = (control("admin.conf"), control("kubelet.conf"))
        try admin.checkReadiness()
        let own = try admin.nodes(own: nil).first { $0.name == node }
        expect(own?.ipv4 == server && own?.isVoter == true && own?.isReady == true, "own Node")
        expect(own?.podNetworks.count == 1, "the Node's podCIDR")
        expect(try kubelet.nodes(own: node).map(\.name) == [node], "a kubelet reads only its Node")
        expect(admin.leaseRenewal(of: node) != nil, "the kubelet's Lease")
        expect(admin.leaseRenewal(of: ghost) == nil, "a missing Lease")

        try admin.releaseReservation()
        expect(try admin.reservation() == nil, "a released join lock")
        expect(try admin.reserve(for: "second"), "acquiring the join lock")
        expect(try !admin.reserve(for: "third"), "acquiring a held join lock")
        expect(try admin.reservation()?.name == "second", "the join lock's holder")
        try admin.releaseReservation()

        expect(!isTokenRejected(kubelet), "a valid token")
        for isLeaving in [false, true] {
            let listed = try admin.nodes(own: nil).first { $0.name == ghost }
            expect(listed?.isLeaving == isLeaving && listed?.isVoter == false, "the learner")
            try listed.map(admin.removeK3sNode)
        }
        expect(try !admin.nodes(own: nil).contains { $0.name == ghost }, "removing a Node")
        // The API server caches a successful authentication for ten seconds.
        sleep(11)
        expect(isTokenRejected(kubelet), "a deleted token")
    }

    private func control(_ kubeconfig: String) -> KubernetesClient {
        KubernetesClient(
            kubeconfig: "\(directory)/\(kubeconfig)", interrupt: -1)
    }

    private func isTokenRejected(_ kubelet: KubernetesClient) -> Bool {
        token.map {
            kubelet.isRefused(
                $0, by: server, authority: directory + "/ca.crt")
        } ?? false
    }

    private mutating func expect(_ condition: Bool, _ subject: String) {
        guard !condition else { return }
        print("unexpected result: \(subject)")
        hasFailed = true
    }
}
