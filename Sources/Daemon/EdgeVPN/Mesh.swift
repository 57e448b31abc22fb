import Configuration
import Daemon
import Membership
import MeshNode
import PortForwarding
import Proxy
import Runtime
import Synchronization

/// A node that runs inside your process, without root and without a network interface.
///
/// The node opens no local proxy port and no API socket, so only your process can use it to reach
/// members. A process can run one node at a time.
public final class Mesh: Sendable {
    /// Another member of the mesh.
    public struct Member: Hashable, Sendable {
        /// The node ID, which is the same for as long as the member keeps its state directory.
        public let id: String
        /// The member's name in the mesh: its hostname, with a suffix if that is not unique.
        public let name: String
        /// The member's addresses in the mesh, IPv4 first.
        public let addresses: [String]
        /// Whether the member responds to this node.
        public let isOnline: Bool
    }

    /// Shared with the node's task, which must not keep the `Mesh` alive.
    private final class State: Sendable {
        /// The node while it runs, and afterwards why it stopped.
        let node: Mutex<Result<NodeService, MeshError>>

        init(_ service: NodeService) {
            node = Mutex(.success(service))
        }
    }

    /// Observes when the node's threads have released its state directory and its TCP stack.
    private struct Resources: Sendable {
        weak var runtime: NodeRuntime?
        weak var proxy: MeshProxy?

        /// Gives up after five seconds, because a DNS lookup cannot be interrupted.
        func waitForRelease() async {
            for _ in 0..<500 {
                // A weak reference is nil from the start of deinitialization, so sleep once more.
                let isReleased = runtime == nil && proxy == nil
                try? await Task.sleep(for: .milliseconds(10))
                if isReleased { return }
            }
        }
    }

    private let state: State
    private let resources: Resources
    private let task: Task<Void, Never>

    /// Starts a node, which then looks for the other members in the background.
    ///
    /// - Throws: if an option is invalid, the state directory cannot be used, or this process
    ///   already runs a node.
    public static func join(_ options: Options) async throws(MeshError) -> Mesh {
        let (config, token) = try options.resolve()
        do {
            return Mesh(
                try await AssembledNode(
                    config, token: token, isEmbedded: true, logger: options.logger))
        } catch {
            throw MeshError(error, code: .cannotStart)
        }
    }

    private init(_ node: AssembledNode) {
        let state = State(node.service)
        self.state = state
        resources = Resources(runtime: node.service.runtime, proxy: node.service.proxy)
        task = Task {
            let reason: MeshError
            do {
                try await node.run()
                reason = node.needsRestart ? .copiedState : .stopped
            } catch {
                reason = MeshError(error, code: .stopped)
            }
            state.node.withLock { $0 = .failure(reason) }
        }
    }

    deinit { task.cancel() }

    /// Returns the other members that this node knows, sorted by name.
    ///
    /// - Throws: if the node has stopped.
    public func members() async throws(MeshError) -> [Member] {
        let status = await (try service).runtime.status()
        let members: [Member] = status.peers.compactMap { peer in
            guard let name = status.names[peer.id] else { return nil }
            return Member(
                id: "\(peer.id)", name: name,
                addresses: [peer.ipv4, peer.ipv6].compactMap { $0?.description },
                isOnline: peer.state == .alive)
        }
        return members.sorted { $0.name < $1.name }
    }

    /// Waits until the member whose ``Member/name`` is `name` is online.
    ///
    /// - Throws: if the timeout passes, the task is cancelled or the node stops.
    @discardableResult
    public func waitForMember(
        named name: String, timeout: Duration = .seconds(60)
    ) async throws(MeshError) -> Member {
        let start = ContinuousClock.now
        while true {
            let online = try await members().filter(\.isOnline)
            if let member = online.first(where: { $0.name == name.lowercased() }) { return member }
            guard start.duration(to: .now) < timeout else {
                throw .notOnline(name, online: online.map(\.name))
            }
            guard (try? await Task.sleep(for: .milliseconds(100))) != nil else { throw .cancelled }
        }
    }

    /// Opens a TCP connection to a member. Each of its addresses is tried for up to 10 seconds.
    ///
    /// - Parameter host: a member's name, a name in the mesh's DNS zone, or a mesh address.
    /// - Throws: if the host is not in the mesh, refuses the connection or does not respond.
    public func connect(to host: String, port: UInt16) async throws(MeshError) -> Connection {
        guard port != 0 else {
            throw MeshError(
                .invalidArgument, "port 0 is invalid", fix: "use a port from 1 to 65535")
        }
        guard let streams = try service.proxy?.streams else { throw .stopped }
        let connection = Connection(streams, peer: HostAndPort(host: host, port: port))
        try await connection.perform(.connect(ProxyTarget(host: host, port: port)))
        return connection
    }

    /// Resets the open connections, notifies the members and releases the state directory. You can
    /// then join again. Further calls have no effect.
    public func stop() async {
        task.cancel()
        await task.value
        // A task of its own, because sleeping fails in a cancelled one.
        await Task { [resources] in await resources.waitForRelease() }.value
    }

    private var service: NodeService {
        get throws(MeshError) { try state.node.withLock { $0 }.get() }
    }
}
