import ClusterModel
import Glibc
import LinuxIO
import NetAddress

/// What a kubelet leaves behind when it stops: running containers, their mounts and their network.
/// Kubernetes keeps these on purpose, so that pods survive a restart. They must go when the machine
/// leaves its cluster.
struct Workloads: Sendable {
    /// The socket of the kubelet's containerd, as containerd's configuration spells it.
    var containerdSocket: String
    /// Everything that is mounted below these directories is unmounted.
    var mountRoots: [String]
    /// The network interfaces to remove. The ports of a bridge are removed with it.
    var devices: [String]
    /// The name of the pods' CNI network.
    var cniNetwork: String
    /// The mesh interface, and the networks whose routes through it are removed.
    var interface: String
    var podNetworks: [IPPrefix]
    /// Directories with iptables, for a distribution that brings its own.
    var toolDirectories: [String] = []

    /// Stops the containers, unmounts their volumes and removes their network. Deletes no file of any
    /// volume. Stop the kubelet first. Calling it again is harmless.
    ///
    /// - Returns: a message for each step that failed; the other steps are still done.
    @discardableResult
    func stop() -> [String] {
        let containers = ContainerProcesses(socket: containerdSocket)
        let namespaces = containers.networkNamespaces()
        var problems = containers.terminate()
        // A volume on a network file system still needs the network to write its last data.
        problems += WorkloadMounts(roots: mountRoots, networkNamespaces: namespaces).unmount()
        do throws(NetlinkError) {
            try removeDevicesAndRoutes()
        } catch {
            problems.append(error.description)
        }
        releaseAddresses()
        return problems + removeFirewallRules()
    }

    private func removeDevicesAndRoutes() throws(NetlinkError) {
        let netlink = try Netlink()
        let all = try netlink.interfaces()
        let own = all.filter { devices.contains($0.name) }.map(\.index)
        let ports = all.filter { port in port.kind == "veth" && own.contains { $0 == port.master } }
        // A port may disappear by itself, together with its pod's namespace.
        for port in ports { try? netlink.removeLink(port.index) }
        for index in own { try netlink.removeLink(index) }
        if let mesh = netlink.index(of: interface) {
            try netlink.removeGatewayRoutes(into: podNetworks, on: mesh)
        }
    }

    /// The `host-local` plugin keeps a file for each address until the runtime deletes the pod.
    private func releaseAddresses() {
        let leases = "/var/lib/cni/networks/" + cniNetwork
        for name in directoryEntries(leases) where IPAddress(name) != nil {
            removeFile(leases + "/" + name)
        }
    }

    private func removeFirewallRules() -> [String] {
        var problems: [String] = []
        // kube-proxy's own table in its nftables mode; usually there is none.
        for name in NFTable.allNames() where name.table == "kube-proxy" {
            do {
                try NFTable.delete(name)
            } catch {
                problems.append("cannot remove kube-proxy's table: \(error)")
            }
        }
        // The rules may be in either of the kernel's two backends.
        for name in ["iptables", "ip6tables"].flatMap({ [$0 + "-nft", $0 + "-legacy", $0] }) {
            guard let save = tool(name + "-save"), let restore = tool(name + "-restore") else {
                continue
            }
            do throws(HostFailure) {
                try removeRules(save: save, restore: restore)
            } catch {
                problems.append(error.description)
            }
        }
        return problems
    }

    private func removeRules(save: String, restore: String) throws(HostFailure) {
        // The rules of a large cluster exceed what is kept of a command's output.
        let file = "/run/edgevpn-swift-\(getpid()).iptables"
        try writeFile(file, [])
        defer { removeFile(file) }
        // It fails where the kernel lacks this backend, which then holds no rules.
        guard runCommand([save, "-f", file], limit: 60_000).succeeded else { return }
        let saved = String(decoding: try readFile(file, limit: 32 << 20), as: UTF8.self)
        guard let script = PodFirewall.removal(from: saved, network: cniNetwork) else { return }
        try writeFile(file, Array(script.utf8))
        try runCommand([restore, "--wait", "--noflush", file], limit: 60_000).require(restore)
    }

    private func tool(_ name: String) -> String? {
        ([name] + toolDirectories.map { $0 + "/" + name }).lazy.compactMap(locateProgram).first
    }
}
