import FoundationEssentials
import Glibc
import NIOCore
import NIOHTTP1
import NIOPosix
import NetAddress

/// Why the API could not start listening.
package struct APIListenError: Error, Hashable, Sendable, CustomStringConvertible {
    /// What went wrong, in one sentence.
    package var message: String
    /// How to fix it, in one sentence.
    package var fix: String
    /// The reason alone, if the system rejected the address.
    package var cause: String?
    /// Whether another server is listening on the unix socket.
    package var isTaken: Bool

    package init(message: String, fix: String, cause: String? = nil, isTaken: Bool = false) {
        self.message = message
        self.fix = fix
        self.cause = cause
        self.isTaken = isTaken
    }

    package var description: String { "\(message); \(fix)" }
}

/// The HTTP server of a node, on a unix socket or a TCP port.
///
/// Bind first, then call ``run(_:)``, which serves until its task is canceled. Requests that arrive
/// in between wait.
package struct APIServer: Sendable {
    /// The idle timeout, longer than the longest probe (60 s).
    private static let idleLimit = TimeAmount.seconds(75)

    /// The listen address, with port 0 replaced by the assigned port.
    package let address: APIAddress
    private let group: MultiThreadedEventLoopGroup
    private let listener: any Channel
    private let connections: APIConnections
    private let access = APIAccess()

    /// Starts listening.
    ///
    /// A missing directory of a unix socket is created, and a stale socket file is replaced.
    ///
    /// - Parameter isAssignedLater: whether to accept a TCP address that no interface has yet.
    /// - Parameter bound: the result of ``bindSocket(at:permissions:)``, if that was called already.
    package static func bind(
        to address: APIAddress, isAssignedLater: Bool = false, bound: CInt? = nil
    ) async throws -> APIServer {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        do {
            return try await APIServer(address, isAssignedLater, bound, group)
        } catch {
            try? await group.shutdownGracefully()
            throw error
        }
    }

    /// Returns a unix socket that is bound but does not listen yet.
    package static func bindSocket(
        at path: String, permissions: SocketPermissions
    ) async throws -> CInt {
        try await prepareSocket(path, permissions)
        return try await mappingBindError(.unix(path: path)) {
            try permissions.bindSocket(at: path)
        }
    }

    private init(
        _ address: APIAddress, _ isAssignedLater: Bool, _ bound: CInt?,
        _ group: MultiThreadedEventLoopGroup
    ) async throws {
        let connections = APIConnections()
        let bootstrap = ServerBootstrap(group: group)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { $0.pipeline.addHandler(AcceptBackoff()) }
            .childChannelInitializer { APIServer.configure($0, in: connections) }
        switch address {
        case .unix(let path):
            let socket =
                if let bound { bound } else {
                    try await Self.bindSocket(at: path, permissions: SocketPermissions())
                }
            listener = try await mappingBindError(address) {
                try await bootstrap.withBoundSocket(socket).get()
            }
            self.address = address
        case .tcp(let socket):
            // IP_FREEBIND of ip(7), which also applies to IPv6 sockets.
            let freeBind = ChannelOptions.Types.SocketOption(level: .ip, name: .init(rawValue: 15))
            let bootstrap =
                isAssignedLater ? bootstrap.serverChannelOption(freeBind, value: 1) : bootstrap
            listener = try await mappingBindError(address) {
                try await bootstrap.bind(host: "\(socket.ip)", port: Int(socket.port)).get()
            }
            let port = listener.localAddress?.port.flatMap { UInt16(exactly: $0) }
            self.address = .tcp(SocketAddress(ip: socket.ip, port: port ?? socket.port))
        }
        self.connections = connections
        self.group = group
    }

    /// Sets the bearer token for TCP. Until then, all TCP requests are rejected.
    package func admit(bearer: String) {
        access.setBearer(bearer, for: .everything)
    }

    /// Sets the bearer token that allows only GET requests over TCP.
    package func admit(readOnlyBearer: String) {
        access.setBearer(readOnlyBearer, for: .reading)
    }

    private static func configure(
        _ channel: any Channel, in connections: APIConnections
    ) -> EventLoopFuture<Void> {
        channel.eventLoop.makeCompletedFuture {
            let pipeline = channel.pipeline.syncOperations
            try pipeline.addHandler(IdleStateHandler(allTimeout: idleLimit))
            try pipeline.configureHTTPServerPipeline()
            let connection = APIConnection(channel, in: connections)
            try pipeline.addHandler(connection)
            connections.add(connection)
        }
    }

    /// Serves until the task is cancelled, then closes.
    package func run(_ routes: APIRoutes) async throws {
        try await serve { await answer($0, routes) }
    }

    /// Serves like ``run(_:)``, but leaves authorization to `respond`.
    package func run(authorizingIn respond: @escaping @Sendable (APIRequest) async -> APIResponse)
        async throws
    {
        try await serve { await respond($0.request) }
    }

    private func serve(_ respond: @escaping @Sendable (APIExchange) async -> APIResponse)
        async throws
    {
        await withDiscardingTaskGroup { tasks in
            for await exchange in connections.requests {
                tasks.addTask {
                    exchange.connection.respond(await respond(exchange), to: exchange.head)
                }
            }
            listener.close(promise: nil)
        }
        try await close()
    }

    /// Closes the listener and all connections, and removes the socket file.
    package func close() async throws {
        listener.close(promise: nil)
        if case .unix(let path) = address { try? FileManager.default.removeItem(atPath: path) }
        try await group.shutdownGracefully()
    }

    private func answer(_ exchange: APIExchange, _ routes: APIRoutes) async -> APIResponse {
        let user: UInt32? =
            if case .unix = address { await exchange.connection.channel.peerUser() } else { nil }
        let request = exchange.request
        let isRead = routes.allowsReadOnlyClients(request)
        if let refusal = refusal(of: exchange.head, user: user, isRead: isRead) { return refusal }
        return await routes.respond(to: request)
    }

    /// - Parameter user: the UID of a unix socket's client.
    /// - Returns: `nil` if the request is allowed.
    private func refusal(of head: HTTPRequestHead, user: UInt32?, isRead: Bool) -> APIResponse? {
        let level =
            user.map { APIAccess.level(ofUser: $0) }
            ?? access.level(ofHeaders: head.headers["authorization"])
        if case .tcp(let listening) = address {
            let problem = OriginCheck.problem(
                host: head.headers["host"], origin: head.headers["origin"], listening: listening,
                hasToken: level != .nothing)
            if let problem {
                return APIResponse(ErrorModel(problem), status: 403)
            }
        }
        return APIAccess.problem(level, isRead: isRead).map {
            APIResponse(ErrorModel($0), status: level == .nothing ? 401 : 403)
        }
    }
}

/// Creates the directory of `path` and removes a stale socket. Throws if a server is listening
/// there.
private func prepareSocket(_ path: String, _ permissions: SocketPermissions) async throws {
    let files = FileManager.default
    let directory = path.split(separator: "/").dropLast().joined(separator: "/")
    if !files.fileExists(atPath: "/\(directory)") {
        do {
            // An unprivileged node's socket is in its state directory, which must stay private.
            try files.createDirectory(
                atPath: "/\(directory)", withIntermediateDirectories: true,
                attributes: [.posixPermissions: permissions.admitsOthers ? 0o711 : 0o700])
        } catch {
            throw APIListenError(
                message: "cannot create the API socket directory /\(directory)",
                fix: "choose another path with --api unix:PATH, or pass --api off")
        }
    }
    var status = stat()
    guard lstat(path, &status) == 0 else { return }
    guard status.st_mode & S_IFMT == S_IFSOCK else {
        throw APIListenError(
            message: "\(path) exists and is not a socket",
            fix: "choose another path with --api unix:PATH, or pass --api off")
    }
    let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    let probe = try? await ClientBootstrap(group: group).connectTimeout(.seconds(2))
        .connect(unixDomainSocketPath: path).get()
    try? await probe?.close()
    try? await group.shutdownGracefully()
    if probe != nil {
        throw APIListenError(
            message: "another node is listening on \(path)",
            fix: "stop that node, choose another socket with --api unix:PATH, or pass "
                + "--api off", isTaken: true)
    }
    try? files.removeItem(atPath: path)
}

/// Converts a bind error to a message that mentions `--api`.
private func mappingBindError<Result: Sendable>(
    _ address: APIAddress, _ body: () async throws -> Result
) async throws -> Result {
    do {
        return try await body()
    } catch let error as IOError {
        throw APIListenError(
            message: "the API cannot listen on \(address): \(describe(error))",
            fix: "choose another address with --api unix:PATH or --api ADDRESS:PORT, or "
                + "pass --api off", cause: describe(error))
    }
}

private func describe(_ error: IOError) -> String {
    switch error.errnoCode {
    case EADDRINUSE: "the address is in use"
    case EADDRNOTAVAIL: "the address is not assigned to this machine"
    case EACCES, EPERM: "permission denied"
    default: "error \(error.errnoCode)"
    }
}
