import Glibc
import HostNetwork
import LinuxIO
import MeshBase
import NetAddress

/// The upstreams in the machine's resolver configuration, reloaded when it changes.
///
/// The files are checked when a query arrives, at most every two seconds. An idle machine does no
/// work, and the first query on a new network uses the new upstreams.
package struct UpstreamFile {
    /// The first file that lists a server is used.
    private let paths: [String]
    private var stamps: [FileStamp?] = []
    private var nextPoll = BootInstant.zero
    package private(set) var servers: [SocketAddress] = []
    /// See ``ResolvConf/usesTCP``.
    package private(set) var usesTCP: Bool = false

    package static let interval: Duration = .seconds(2)

    package init(_ paths: [String]) {
        self.paths = paths
    }

    /// The files to search, including fallbacks for when resolv.conf points to this node.
    /// NetworkManager's list follows network changes, whereas the integration's backup dates from
    /// the node's start.
    package static let defaultPaths = [
        ResolvConf.path, ResolvConf.networkManagerPath,
        ResolvConfMount.originalFile, ResolvConf.uplinkPath,
    ]

    /// The host's own servers, without the nodes of this machine.
    package static var current: UpstreamFile {
        var file = UpstreamFile(defaultPaths)
        let nodes = LocalZone.all.flatMap(\.servers)
        _ = file.reload(at: SystemClock.boot()) { nodes.contains($0.ip) }
        return file
    }

    /// Reloads the files if the check interval has passed and they changed.
    ///
    /// - Parameter isOwn: whether an address is this server's.
    /// - Returns: the upstreams, if they or their transport changed.
    package mutating func reload(at now: BootInstant, isOwn: (SocketAddress) -> Bool)
        -> [SocketAddress]?
    {
        guard nextPoll <= now else { return nil }
        nextPoll = now + UpstreamFile.interval
        let present = paths.map { FileStamp($0) }
        // An interface gets a new index when it is plugged in again.
        guard present != stamps || servers.contains(where: \.ip.isLinkLocal) else { return nil }
        stamps = present
        let found = read(isOwn)
        guard found != (servers, usesTCP) else { return nil }
        (servers, usesTCP) = found
        return servers
    }

    /// Forces a reload after the server's own addresses changed, because excluded servers may now
    /// be usable.
    mutating func forget() {
        stamps = []
        nextPoll = .zero
    }

    private func read(_ isOwn: (SocketAddress) -> Bool) -> ([SocketAddress], usesTCP: Bool) {
        for path in paths {
            guard let text = SystemFile.text(path) else { continue }
            let file = ResolvConf(text, realPath: path)
            // A node's file may repeat the host's servers for dnsmasq; later paths are more current.
            let limit = file.owner == .edgevpn ? ResolvConf.serverLimit : Int.max
            let servers = file.nameServers.prefix(limit).map { ip in
                SocketAddress(
                    ip: ip, port: 53, scope: file.scopes[ip].map { if_nametoindex($0) } ?? 0)
            }.filter { !isOwn($0) }
            if !servers.isEmpty { return (servers, file.usesTCP) }
        }
        return ([], false)
    }
}
