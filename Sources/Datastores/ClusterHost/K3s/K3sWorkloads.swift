import ClusterModel
import NetAddress

/// Stops the pods that K3s left running on this machine, and removes their mounts and network.
/// Stop K3s first, and call this before you move or replace its data.
///
/// The paths and device names are those of K3s v1.34 (pkg/agent/config/config_linux.go, and
/// k3s-killall.sh in install.sh).
///
/// - Returns: a message for each step that failed.
@discardableResult
package func stopK3sWorkloads(_ k3s: K3sSettings) -> [String] {
    // Those paths are the same for every data directory. If no containerd ran in a custom one,
    // whatever is there belongs to another K3s.
    guard
        k3s.dataDirectory == K3sSettings.defaultDataDirectory
            || fileExists(k3s.dataDirectory + "/agent/containerd")
    else { return [] }
    let subnetFile = "/run/flannel/subnet.env"
    let kubelet = k3s.kubeletDirectory
    var workloads = Workloads(
        containerdSocket: "/run/k3s/containerd/containerd.sock",
        mountRoots: ["/run/k3s/containerd", kubelet + "/pods", kubelet + "/plugins"],
        devices: [
            "cni0", "flannel.1", "flannel-v6.1", "flannel-wg", "flannel-wg-v6", "kube-ipvs0",
        ],
        cniNetwork: "cbr0", interface: k3s.interface,
        podNetworks: clusterNetworks(inSubnetFile: (try? readText(subnetFile)) ?? ""))
    workloads.toolDirectories = [k3s.dataDirectory + "/data/current/bin/aux"]
    let problems = workloads.stop()
    removeFile(subnetFile)
    return problems
}

/// The networks of all the cluster's pods, from flannel's `FLANNEL_NETWORK=10.42.0.0/16`.
private func clusterNetworks(inSubnetFile text: String) -> [IPPrefix] {
    text.split(whereSeparator: \.isNewline)
        .filter { $0.hasPrefix("FLANNEL_NETWORK=") || $0.hasPrefix("FLANNEL_IPV6_NETWORK=") }
        .flatMap { $0.drop { $0 != "=" }.dropFirst().split(separator: ",") }
        .compactMap { IPPrefix(String($0)) }
        .filter { $0.length > 0 }
}

extension K3sSettings {
    /// The kubelet's `root-dir`.
    fileprivate var kubeletDirectory: String {
        let chosen = (operatorItems(of: "kubelet-arg") ?? [])
            .map { $0.drop { $0 == "-" } }.last { $0.hasPrefix("root-dir=/") }
        return chosen.map { String($0.drop { $0 != "/" }) } ?? "/var/lib/kubelet"
    }
}
