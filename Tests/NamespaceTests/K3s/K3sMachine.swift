import Foundation

/// Emulates a machine after K3s' installer has run, in a mount namespace: `k3s` is in
/// /usr/local/bin and uses its default directories, which are backed by the node's directory:
///
///     etc     /etc/rancher
///     k3s     /var/lib/rancher/k3s
///     flannel /run/flannel
///
/// A real K3s (EDGEVPN_TEST_K3S) also gets its own kubelet directories, /run and cgroups.
extension ClusterNode {
    /// Returns the wrapper command that sets up the machine and execs the daemon.
    func installedK3s() throws -> [String] {
        let script = "\(directory)/boot"
        let isReal = ProcessInfo.processInfo.environment["EDGEVPN_TEST_K3S"] != nil
        let text = """
            set -e
            mkdir -p \(directory)/etc/k3s \(k3sData)
            mount --make-rprivate /
            mount -t tmpfs tmpfs /mnt
            for location in etc var/lib usr/local/bin; do
                mkdir -p /mnt/$location /mnt/scratch/$location
                mount -t overlay overlay \
            -o lowerdir=/$location,upperdir=/mnt/$location,workdir=/mnt/scratch/$location /$location
            done
            mkdir -p /etc/rancher /var/lib/rancher/k3s
            mount --bind \(directory)/etc /etc/rancher
            mount --bind \(k3sData) /var/lib/rancher/k3s
            mkdir -p \(directory)/flannel /run/flannel
            mount --bind \(directory)/flannel /run/flannel
            ln -sf \(standInK3s) /usr/local/bin/k3s
            \(isReal ? realK3s : "")
            exec "$@"

            """
        try text.write(toFile: script, atomically: true, encoding: .utf8)
        return ["unshare", "-m", "sh", script]
    }

    /// `ip netns exec` has mounted a /sys without cgroups.
    private var realK3s: String {
        """
        umount -l -R /sys
        mount -t sysfs sys /sys
        mount -t tmpfs groups /sys/fs/cgroup
        for group in $(awk 'NR > 1 && $4 == 1 { print $1 }' /proc/cgroups); do
            mkdir -p /sys/fs/cgroup/$group
            mount -t cgroup -o $group cgroup /sys/fs/cgroup/$group || continue
            mkdir -p /sys/fs/cgroup/$group/\(host.namespace)
            if [ $group = cpuset ]; then
                for file in cpuset.mems cpuset.cpus; do
                    cat /sys/fs/cgroup/cpuset/$file >/sys/fs/cgroup/cpuset/\(host.namespace)/$file
                done
            fi
            echo $$ >/sys/fs/cgroup/$group/\(host.namespace)/cgroup.procs
            mount --bind /sys/fs/cgroup/$group/\(host.namespace) /sys/fs/cgroup/$group
        done
        mount -t tmpfs run /run
        for location in kubelet cni; do
            mkdir -p \(directory)/$location /var/lib/$location
            mount --bind \(directory)/$location /var/lib/$location
        done
        mount --make-rshared /
        """
    }
}
