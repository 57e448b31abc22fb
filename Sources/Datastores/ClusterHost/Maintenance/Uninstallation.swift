import ClusterModel
import Glibc
import MeshBase

/// Returns the names of the systemd units and OpenRC services that have a start gate.
///
/// - Parameter root: the system's root without a trailing slash; empty for the running system.
package func gatedServices(root: String) -> [String] {
    let units = root + "/etc/systemd/system"
    let suffix = ".service.d"
    let bySystemd = directoryEntries(units)
        .filter { $0.hasSuffix(suffix) && fileExists("\(units)/\($0)/90-edgevpn.conf") }
        .map { String($0.dropLast(suffix.count)) }
    let byOpenRC = directoryEntries(root + "/etc/init.d").filter { name in
        ["/etc/conf.d/\(name)", OpenRCFiles.environmentFile(name)].contains {
            (try? readText(root + $0))?.contains(OpenRCFiles.gateMark) ?? false
        }
    }
    return Set(bySystemd + byOpenRC).sorted()
}

/// Removes the links that start a service at boot, which also works in an offline system.
///
/// - Returns: whether the service was enabled.
package func disableService(_ name: String, root: String) -> Bool {
    let units = root + "/etc/systemd/system"
    let runlevels = root + "/etc/runlevels"
    let links =
        directoryEntries(units).filter { $0.hasSuffix(".wants") }
        .map { "\(units)/\($0)/\(name).service" }
        + directoryEntries(runlevels).map { "\(runlevels)/\($0)/\(name)" }
    return links.count { unlink($0) == 0 } > 0
}

/// Removes the start gates that nodes installed. Without the binary, a gated K3s would never start
/// again.
///
/// - Parameters:
///   - root: the system's root without a trailing slash; empty for the running system.
///   - k3sConfiguration: K3s' configuration directory in that system.
/// - Returns: the files that were changed or removed, and the cause for each that could not be.
package func removeStartGates(root: String, k3sConfiguration: String) -> (
    files: [String], failures: [String: String]
) {
    let configuration = root + k3sConfiguration
    var files = [K3sPlan.dropInName, K3sRoleSettings.linkName, K3sAgentSettings.lateDropInName].map
    {
        "\(configuration)/config.yaml.d/\($0)"
    }
    for location in ["/etc/systemd/system", "/run/systemd/system"] {
        for name in directoryEntries(root + location) where name.hasSuffix(".service.d") {
            files += ["90-edgevpn.conf", "91-edgevpn-bound.conf"].map {
                "\(root)\(location)/\(name)/\($0)"
            }
        }
    }
    files = files.filter(fileExists)
    var failures: [String: String] = [:]
    for file in files {
        if unlink(file) != 0 { failures[file] = errnoText(errno) }
        // Fails harmlessly if the directory has other drop-ins.
        rmdir(file.parentPath)
    }
    files += OpenRCFiles.removeGeneratedServices(root: root)
    let shared = [
        k3sConfiguration, K3sSettings.defaultConfigDirectory, K0sRoleSettings.defaultDirectory,
        "/etc/conf.d", "/etc/sysconfig",
    ].map { root + $0 }
    let paths = shared.flatMap { location in directoryEntries(location).map { "\(location)/\($0)" }
    }
    for path in paths where (try? readText(path))?.contains(MarkedLines.mark) == true {
        do throws(HostFailure) {
            if try MarkedLines.remove(from: path) { files.append(path) }
        } catch {
            failures[path] = error.description
        }
    }
    return (files.filter { failures[$0] == nil }, failures)
}

/// Stops a datastore that outlived its node, and keeps its data.
///
/// - Parameter stateDirectory: the node's state directory.
/// - Returns: whether a datastore was running.
package func stopDatastore(stateDirectory: String) -> Bool {
    let paths = HostPaths(directory: stateDirectory + "/cluster")
    let service = SupervisedService(supervisor: [], processFile: paths.process) { _ in }
    let isSupervised = service.adopt(unit: "")
    // Only the kubeadm driver stores a pod subnet. Its datastore runs in pods.
    if (try? PodNetwork.subnet(in: paths.directory)) != nil {
        KubeletService(
            child: isSupervised ? service : nil, directory: paths.directory, interface: ""
        )
        .stop()
        PodNetwork.removeConfiguration()
        return true
    }
    service.stop()
    return isSupervised
}
