import Configuration
import Glibc
import HTTPAPI
import Logging
import Membership
import MeshBase
import MeshNode
import NetAddress
import ProcessSupport
import Runtime
import WebPage

/// Where the API of a node listens.
package struct APIListeners {
    let config: DaemonOptions
    let sandbox: (any NodeSandbox)?
    let logger: Logger

    /// Binds the `--api` address. For TCP, also binds the local socket, so that local commands find
    /// the node without `--api`.
    ///
    /// Failing to bind that socket is only a warning, because the requested address works.
    func bind(token: NetworkToken) async throws -> [APIListener] {
        guard let address = config.api else { return [] }
        let permissions: SocketPermissions
        do throws(ConfigError) {
            permissions = try Self.permissions(config)
        } catch {
            throw CommandFailure.invalid([error])
        }
        let chosen: APIListener
        do {
            chosen = try await bind(
                address, permissions, isAssignedLater: Self.isInMesh(address, token))
        } catch let failure as APIListenError {
            throw CommandFailure.operating(failure.message, fix: failure.fix)
        }
        guard case .tcp = address else { return [chosen] }
        do {
            // A node in a sandbox was started as root.
            let local = sandbox == nil ? DefaultAPIAddress.forNode : DaemonOptions.defaultAPI
            return [chosen, try await bind(local, permissions)]
        } catch {
            let reason = (error as? APIListenError)?.message ?? "\(error)"
            logger.warning(
                "\(reason); pass --api \(chosen.server.address) to commands to reach this node")
            return [chosen]
        }
    }

    private func bind(
        _ address: APIAddress, _ permissions: SocketPermissions, isAssignedLater: Bool = false
    ) async throws -> APIListener {
        var socket: Int32?
        if case .unix(let path) = address {
            socket = try sandbox?.bindAPISocket(at: path)
            if socket == nil { socket = try await Self.bindSocket(at: path, permissions, logger) }
        }
        return APIListener(
            server: try await APIServer.bind(
                to: address, isAssignedLater: isAssignedLater, bound: socket), sandbox: sandbox)
    }

    /// Creates the unix socket at `path`.
    package static func bindSocket(
        at path: String, _ permissions: SocketPermissions, _ logger: Logger
    ) async throws -> Int32 {
        let socket = try await APIServer.bindSocket(at: path, permissions: permissions)
        openDirectory(of: path, permissions, logger)
        return socket
    }

    /// The node assigns its mesh addresses only after the API is bound.
    private static func isInMesh(_ address: APIAddress, _ token: NetworkToken) -> Bool {
        guard case .tcp(let socket) = address else { return false }
        let ranges =
            MeshAddressRanges(token).candidates + [MeshAddressing.prefix(meshID: token.meshID)]
        return ranges.contains { $0.contains(socket.ip) }
    }

    /// Looks the group up in /etc/group, because a static binary cannot load NSS modules.
    package static func permissions(_ config: DaemonOptions) throws(ConfigError)
        -> SocketPermissions
    {
        guard let name = config.apiSocketGroup else {
            return SocketPermissions(mode: config.apiSocketMode ?? 0o600)
        }
        let text = String(
            decoding: (try? readFile("/etc/group", limit: 1 << 24)) ?? [], as: UTF8.self)
        let fields = text.split(separator: "\n").first { $0.hasPrefix("\(name):") }?
            .split(separator: ":", omittingEmptySubsequences: false)
        guard let group = UInt32(fields?.dropFirst(2).first ?? name[...]), group != .max else {
            throw ConfigError(
                path: NodeOption.apiSocketGroup.flag,
                message: "the group \(quoted(name)) is not in /etc/group",
                fix: "create it with groupadd, or use its numeric ID")
        }
        return SocketPermissions(group: group, mode: config.apiSocketMode ?? 0o660)
    }

    /// Lets other users reach a socket in the node's own run directory, which earlier releases
    /// created with mode 0700. Any other directory belongs to the operator, who gets a warning.
    private static func openDirectory(
        of socket: String, _ permissions: SocketPermissions, _ logger: Logger
    ) {
        let directory = socket.parentPath
        var status = stat()
        guard stat(directory, &status) == 0, status.st_mode & 0o001 == 0 else { return }
        if APIAddress.unix(path: socket) == DaemonOptions.defaultAPI,
            chmod(directory, status.st_mode & 0o7777 | 0o011) == 0
        {
            return
        }
        let admitsGroup = status.st_gid == permissions.group && status.st_mode & 0o010 != 0
        guard permissions.admitsOthers, !admitsGroup else { return }
        logger.warning(
            """
            other users cannot reach \(socket), because they cannot enter \(directory); choose \
            another directory with --api unix:PATH
            """)
    }
}

/// A bound server, and the helper that has to remove its socket file.
struct APIListener: Sendable {
    let server: APIServer
    let sandbox: (any NodeSandbox)?

    func close() async {
        try? await server.close()
        removeSocket()
    }

    func removeSocket() {
        if case .unix(let path) = server.address { sandbox?.removeAPISocket(at: path) }
    }
}

/// Runs the API as a service that shuts down with the others.
struct APIService: Service {
    let listener: APIListener
    let routes: APIRoutes

    func run() async throws {
        defer { listener.removeSocket() }
        try await listener.server.run(routes)
    }
}

/// Closes the web page's listeners when the node stops.
extension WebPageServer: Service {}
