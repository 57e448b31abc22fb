import MeshBase
import NetAddress

/// The configuration file of a k0s controller. Paths in the comments are those of k0s v1.36.3+k0s.2.
struct K0sConfiguration {
    /// The controller's address in the mesh.
    var address: IPAddress
    /// The machine's name in the cluster.
    var name: String
    /// The names and addresses in the API server's certificate.
    var certificateNames: [String]

    /// k0s' defaults for pods and Services (pkg/apis/k0s/v1beta1/network.go).
    static let networks = ["10.244.0.0/16", "10.96.0.0/12"].compactMap { IPPrefix($0) }

    /// - etcd's member name defaults to the hostname, which cloned machines share. It must be the Node's
    ///   name, which links the two (pkg/component/controller/etcd.go).
    /// - Without node-local load balancing, a worker and every kube-proxy depend on a single controller
    ///   (cmd/worker/worker.go).
    /// - Without its overlay, kube-router routes each node's `podCIDR` via that node's address, which is the
    ///   route that the mesh requires before it accepts a pod's packets (kube-router v2.10.0, `injectRoute`).
    /// - kube-router's default metrics port, 8080, is the port of edgevpn's API.
    var text: String {
        """
        # Written by edgevpn-swift; changes here are lost.
        apiVersion: k0s.k0sproject.io/v1beta1
        kind: ClusterConfig
        metadata:
          name: k0s
        spec:
          api:
            address: '\(address)'
            sans: [\(certificateNames.map(\.yamlQuoted).joined(separator: ", "))]
          storage:
            type: etcd
            etcd:
              peerAddress: '\(address)'
              extraArgs:
                name: \(name.yamlQuoted)
          network:
            provider: kuberouter
            kuberouter:
              metricsPort: 9090
              extraArgs:
                enable-overlay: 'false'
            nodeLocalLoadBalancing:
              enabled: true
              type: EnvoyProxy

        """
    }
}
