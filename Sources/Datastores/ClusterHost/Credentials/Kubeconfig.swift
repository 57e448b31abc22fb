import ClusterModel
import NetAddress
import YAML

/// What `cluster kubeconfig` needs to know about the node. The node stores it at each start in
/// `STATE/cluster.kubeconfig-source`, so the command also works while the node is down.
package struct KubeconfigSource: Hashable, Sendable {
    /// The admin kubeconfig that the datastore writes on a server.
    package var path: String
    /// The prefix length of the mesh's IPv4 range, which determines the API's shared address.
    package var prefixLength: Int

    package init(path: String, prefixLength: Int) {
        self.path = path
        self.prefixLength = prefixLength
    }

    private static func file(_ directory: String) -> String { directory + ".kubeconfig-source" }

    /// - Parameter directory: `state-dir/cluster`.
    /// - Returns: `nil` if the node has stored none.
    package init?(in directory: String) {
        let text = (try? readText(KubeconfigSource.file(directory))) ?? ""
        let lines = text.split(separator: "\n")
        guard lines.count >= 2, let length = Int(lines[1]) else { return nil }
        self.init(path: String(lines[0]), prefixLength: length)
    }

    package func store(in directory: String) throws(HostFailure) {
        try updateFile(KubeconfigSource.file(directory), Array("\(path)\n\(prefixLength)\n".utf8))
    }
}

/// Returns this server's admin kubeconfig with another address for the API.
///
/// - Parameters:
///   - directory: `state-dir/cluster`.
///   - path: the kubeconfig that the datastore wrote.
///   - apiAddress: returns the address to use, given this server's mesh address.
/// - Throws: on a machine that is not a server, or if the file cannot be read.
package func serverKubeconfig(
    directory: String, path: String, apiAddress: (IPAddress) -> IPAddress
) throws(HostFailure) -> String {
    let record = try HostRecord(in: directory)
    guard record.phase == .server else {
        throw HostFailure("this machine is not a server of the cluster")
    }
    let url = K3sPlan.serverURL(apiAddress(record.address))
    return try readYAMLFile(path).replacingServers(with: url).blockText
}

extension YAMLValue {
    /// - Parameter path: the keys that lead to this value.
    fileprivate func replacingServers(with url: String, path: [String] = []) -> YAMLValue {
        var result = self
        switch content {
        case .null, .text:
            if path.suffix(2) == ["cluster", "server"] { result.content = .text(url) }
        case .list(let items):
            result.content = .list(items.map { $0.replacingServers(with: url, path: path) })
        case .mapping(let entries):
            result.content = .mapping(
                entries.map { entry in
                    let value = entry.value.replacingServers(with: url, path: path + [entry.key])
                    return YAMLEntry(key: entry.key, location: entry.location, value: value)
                })
        }
        return result
    }
}

/// - Parameter directory: `state-dir/cluster`.
package func isServer(directory: String) -> Bool {
    (try? HostRecord(in: directory))?.phase == .server
}
