import ClusterModel
import Configuration
import DataPlane
import Glibc
import HostNetwork
import LinuxIO
import Logging
import ProcessSupport

/// Opens the mesh interface.
extension NodeService {
    /// Returns one queue per packet thread, or none without an interface. Reuses an interface that
    /// an earlier run kept because other interfaces or routes depend on it.
    static func openDevice(
        _ config: DaemonOptions, _ shards: Int, isRoot: Bool, _ logger: Logger
    ) throws(NodeServiceError) -> [TunDevice] {
        guard let name = config.interfaceName else { return [] }
        PersistentDevice.waitForPreviousGuard(name)
        let interfaces: [NetworkInterface]
        do throws(NetlinkError) {
            interfaces = try Netlink().interfaces()
        } catch {
            throw .netlink(error)
        }
        let left = PersistentDevice.find(name, among: interfaces)
        let holder = interfaces.first { $0.name == name }
        guard holder == nil || holder == left else { throw .interfaceTaken(name) }
        do throws(SystemCallError) {
            guard let left else { return try TunDevice.queues(of: name, count: shards) }
            return try reopen(
                left, name: name, isPinned: config.clusterKind.isKubernetes, shards, logger)
        } catch {
            if error.isMissing {
                if isInUserNamespace { throw .tunDeviceWithheld }
                // The kernel lists the driver here once it is loaded (sysfs, class misc).
                throw .noTunDevice(hasDriver: access("/sys/class/misc/tun", F_OK) == 0)
            }
            if error.isForbidden { throw isRoot ? .missingCapability : .notRoot }
            if error.isBusy { throw .interfaceTaken(name) }
            throw .system(error)
        }
    }

    /// Reopens an interface that an earlier run left. The kernel fixes multiqueue support at
    /// creation.
    private static func reopen(
        _ left: NetworkInterface, name: String, isPinned: Bool, _ shards: Int, _ logger: Logger
    ) throws(SystemCallError) -> [TunDevice] {
        do throws(SystemCallError) {
            return try TunDevice.queues(of: left.name, count: shards)
        } catch {
            guard error.isInvalid else { throw error }
        }
        guard shards > 1 else { return [try TunDevice(name: left.name, multiQueue: true)] }
        let netlink = try? Netlink()
        let dependents = netlink.flatMap { try? DeviceDependents(of: left.index, $0) }
        if let netlink, let dependents, dependents.isEmpty, !isPinned {
            try? netlink.removeLink(left.index)
            return try TunDevice.queues(of: name, count: shards)
        }
        let loss = dependents.flatMap { $0.isEmpty ? nil : $0.description } ?? "what depends on it"
        logger.warning(
            """
            using one packet thread instead of \(shards): \(name) has a single queue, and \
            recreating it would remove \(loss). \
            To use more threads, stop this node and everything that uses the interface, \
            then run: ip link delete \(left.name)
            """)
        return [try TunDevice(name: left.name)]
    }
}

extension DaemonOptions {
    /// A file that exists while this machine is in a Kubernetes cluster. The interface must then keep
    /// its index, which flannel looks up only once and uses for the routes to later machines.
    package func devicePinFile(stateDirectory: String) -> String? {
        self.clusterKind.isKubernetes
            ? ClusterRecordFile.path(inStateDirectory: stateDirectory) : nil
    }
}

/// Only the initial namespace maps all users, and only there do `mknod` and `modprobe` work.
private var isInUserNamespace: Bool {
    guard let map = try? readFile("/proc/self/uid_map", limit: 4_096) else { return false }
    return !String(decoding: map, as: UTF8.self).hasSuffix(" 4294967295\n")
}
