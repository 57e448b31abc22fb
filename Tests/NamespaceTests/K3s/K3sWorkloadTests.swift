import Foundation
import Prerequisites
import Testing

/// Removes pods from a machine with its own network, mount and PID namespaces. Shells act as the
/// shims.
@Suite("K3s workload cleanup", .needsLab)
struct K3sWorkloadTests {
    @Test("Cleanup removes K3s pods and leaves everything else intact")
    func cleanupRemovesOnlyK3sPods() async throws {
        try Lab.requireTool("iptables", package: "iptables")
        try await withLab { lab in
            let host = try await lab.host("a")
            let output = try await host.run(
                [
                    "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "sh",
                    try lab.file("machine", Self.machine), try Lab.helper("ClusterHostProbe"),
                ], within: .seconds(120))
            let parts = output.components(separatedBy: "=== after\n")
            try #require(parts.count == 2, "\(output)")
            let removed = [
                "sleep 1001", "sleep 1002", "/var/lib/kubelet/pods/", "/var/lib/kubelet/plugins/",
                "/run/k3s/containerd/", "/run/netns/cni-pod", "cni0", "veth-pod", "flannel.1",
                "10.42.1.0/24", "fd00:42:0:1::/64", "KUBE-", "CNI-", "FLANNEL-", "subnet.env",
                "cbr0/10.42.0.2",
            ]
            let kept = [
                "sleep 2001", "sleep 2002", "sleep 2003", "sleep 2004", "/run/netns/cni-other",
                "/run/data/disk tmpfs", "/run/data/disk/file", "docker0", "192.168.7.0/24",
                "-j DOCKER", "allow flannel",
            ]
            for text in removed {
                #expect(parts[0].contains(text) && !parts[1].contains(text), "\(text)\n\(output)")
            }
            for text in kept { #expect(parts[1].contains(text), "\(text)\n\(output)") }
            #expect(parts[1].contains("/run/terminated"), "a container gets SIGTERM first")
        }
    }

    private static let machine = #"""
        set -e
        mount --make-rprivate /
        mount -t tmpfs run /run
        mount -t tmpfs lib /var/lib
        mount --make-rshared /
        cd /run
        volume="/var/lib/kubelet/pods/1/my volume"
        mkdir -p netns flannel data/disk k3s/containerd/rootfs "$volume" \
            /var/lib/kubelet/plugins/csi /var/lib/cni/networks/cbr0
        touch netns/cni-pod netns/cni-other /var/lib/cni/networks/cbr0/10.42.0.2
        mount -t tmpfs disk data/disk
        echo data >data/disk/file
        mount --rbind data "$volume"
        mount --bind data/disk /var/lib/kubelet/plugins/csi
        mount -t tmpfs rootfs k3s/containerd/rootfs
        printf 'FLANNEL_NETWORK=10.42.0.0/16\nFLANNEL_IPV6_NETWORK=fd00:42::/56\n' >flannel/subnet.env

        for name in cni0 docker0 flannel.1; do ip link add $name type bridge; done
        ip link add veth-pod master cni0 type veth peer name eth9
        ip link add mesh0 up type veth peer name mesh1
        ip link set mesh1 up
        ip address add 10.1.0.1/16 dev mesh0
        ip address add fd01::1/48 dev mesh0 nodad
        ip route add 10.42.1.0/24 via 10.1.0.2
        ip route add fd00:42:0:1::/64 via fd01::2
        ip route add 192.168.7.0/24 via 10.1.0.2
        for tool in iptables ip6tables; do
            for chain in KUBE-SERVICES KUBE-SVC-1 CNI-HOSTPORT-DNAT FLANNEL-POSTRTG DOCKER; do
                $tool -t nat -N $chain
                $tool -t nat -A OUTPUT -m comment --comment "two words" -j $chain
            done
            $tool -t nat -A KUBE-SERVICES -j KUBE-SVC-1
            $tool -A INPUT -m comment --comment "allow flannel" -j ACCEPT
        done

        cp /bin/sh containerd-shim-runc-v2
        mkfifo never
        k3s=/run/k3s/containerd/containerd.sock
        shim() { $4 ./containerd-shim-runc-v2 -c "$3 & read x <never" x -namespace $1 -address $2 & }
        shim k8s.io $k3s "unshare --net=netns/cni-pod sh -c 'trap \"touch terminated\" TERM; sleep 1001 & wait; wait'"
        shim k8s.io $k3s "sh -c 'trap \"\" TERM; sleep 1002; true'"
        shim moby $k3s "sleep 2001"
        shim k8s.io /run/containerd/containerd.sock "unshare --net=netns/cni-other sleep 2002"
        shim k8s.io $k3s "sleep 2003" "unshare --mount"
        sleep 2004 &
        processes() { for file in /proc/[0-9]*/cmdline; do tr '\0' ' ' <$file; echo; done 2>/dev/null | grep ^sleep; }
        until [ "$(processes | grep -c '^sleep [12]00')" = 6 ]; do sleep 0.1; done

        show() {
            processes
            cat /proc/mounts
            ip -brief link; ip route; ip -6 route
            iptables-save; ip6tables-save
            find /run/flannel /run/data /run/terminated /var/lib/cni 2>/dev/null || true
        }
        show
        "$1" stop-k3s-workloads mesh0
        "$1" stop-k3s-workloads mesh0
        echo === after
        show

        """#
}
