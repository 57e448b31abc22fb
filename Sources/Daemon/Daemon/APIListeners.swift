import Configuration
import Glibc
import HTTPAPI
import Logging
import Membership
import MeshBase
import MeshNode
import NetAddress
import Operations
import ProcessSupport
import Runtime
import WebPage

/// Where the API of a node listens.
package struct APIListeners: Sendable {
    let config: DaemonOptions
    let token: NetworkToken
    let sandbox: (any NodeSandbox)?
    let logger: Logger

    /// The listeners that were bound before the node started.
    struct Bound {
        /// `nil` if the `--api` address is unavailable.
        var chosen: APIListener?
        /// Beside a TCP address, lets local commands find the node without `--api`.
        var local: APIListener?

        func close() async {
            for listener in [chosen, local] { await listener?.close() }
        }
    }

    /// Binds what it can, so that requests wait for a node that is starting.
    ///
    /// - Throws: if another node has the `--api` socket, because commands would reach that node.
    func bind() async throws(CommandFailure) -> Bound {
        var bound = Bound()
        guard let address = config.api else { return bound }
        do {
            bound.chosen = try await bind(address)
        } catch let failure as APIListenError where failure.isTaken {
            throw .operating(failure.message, fix: failure.fix)
        } catch {
            // `services` tries again, and reports the failure.
        }
        guard case .tcp = address else { return bound }
        do {
            // A node in a sandbox was started as root.
            bound.local = try await bind(
                sandbox == nil ? DefaultAPIAddress.forNode : DaemonOptions.defaultAPI)
        } catch {
            let reason = (error as? APIListenError)?.message ?? "\(error)"
            let actual = bound.chosen?.server.address ?? address
            logger.warning("\(reason); pass --api \(actual) to commands to reach this node")
        }
        return bound
    }

    /// Returns the services that serve `routes`. One waits for an address that is unavailable.
    func services(_ bound: Bound, _ routes: APIRoutes, of node: NodeService) async -> [any Service]
    {
        guard let address = config.api else { return [] }
        let parts = node.runtime.missingParts
        let (chosen, local) = (APIService(routes), APIService(routes))
        if let listener = bound.local { await local.serve(on: listener) }
        let attempt = { @Sendable [state = node.stateDirectory.path] (known: APIListener?) in
            await start(chosen, at: address, bound: known, stateDirectory: state)
        }
        parts.note(.api, await attempt(bound.chosen)) { await attempt(nil) }
        parts.note(.apiGroup, groupProblem)
        return [chosen, local]
    }

    private func start(
        _ service: APIService, at address: APIAddress, bound: APIListener?, stateDirectory: String
    ) async -> Diagnostic? {
        var listener = bound
        do {
            let open = if let listener { listener } else { try await bind(address) }
            listener = open
            if case .tcp = address {
                let bearer = { (isReadOnly: Bool) in
                    try sandbox?.apiToken(isReadOnly: isReadOnly)
                        ?? APIToken.forNode(stateDirectory: stateDirectory, isReadOnly: isReadOnly)
                }
                open.server.admit(bearer: try bearer(false))
                open.server.admit(readOnlyBearer: try bearer(true))
            }
            await service.serve(on: open)
            return nil
        } catch {
            await listener?.close()
            let failure = StartFailure.all(in: error)[0]
            var remedy = Remedy(.manual(failure.fix))
            if listener == nil, case .tcp(let socket) = address {
                remedy = .freeing(socket, option: "api")
            }
            return Diagnostic(.apiUnavailable, failure.cause, remedy: remedy)
        }
    }

    private var groupProblem: Diagnostic? {
        guard let group = config.apiSocketGroup, (try? Self.permissions(config)) == nil else {
            return nil
        }
        return Diagnostic(
            .apiGroupMissing,
            "the group \(quoted(group)) cannot use the API, because it is not in /etc/group",
            remedy: Remedy(.shell("groupadd --system \(group.shellWord)")).then(.restartNode()))
    }

    private func bind(_ address: APIAddress) async throws -> APIListener {
        var socket: Int32?
        if case .unix(let path) = address {
            socket = try sandbox?.bindAPISocket(at: path)
            if socket == nil {
                socket = try await Self.bindSocket(at: path, Self.usablePermissions(config), logger)
            }
        }
        return APIListener(
            server: try await APIServer.bind(
                to: address, isAssignedLater: Self.isInMesh(address, token), bound: socket),
            sandbox: sandbox)
    }

    /// Without its group, the socket is open only to its owner.
    package static func usablePermissions(_ config: DaemonOptions) -> SocketPermissions {
        (try? permissions(config)) ?? SocketPermissions()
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
    static func permissions(_ config: DaemonOptions) throws(ConfigError)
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

/// Runs the API as a service that shuts down with the others, once it has a listener.
struct APIService: Service {
    private let routes: APIRoutes
    private let listeners = AsyncStream<APIListener>.makeStream()

    init(_ routes: APIRoutes) {
        self.routes = routes
    }

    func serve(on listener: APIListener) async {
        if case .terminated = listeners.continuation.yield(listener) { await listener.close() }
    }

    func run() async throws {
        guard let listener = await listeners.stream.first(where: { _ in true }) else { return }
        defer { listener.removeSocket() }
        try await listener.server.run(routes)
    }
}

/// Closes the web page's listeners when the node stops.
extension WebPageServer: Service {}
