import MeshBase
import NetAddress

/// This node's request, and its meetings with the nodes whose requests it has read.
struct Meetings {
    /// A node whose datagram has arrived. Hellos now follow on that path.
    struct Arrival {
        let startedAt: BootInstant
        let hasGuessed: Bool
        var sockets: [UInt32]
        var sources: [SocketAddress] = []
        var nextCheck: BootInstant
    }

    var attemptID: UInt32 = 0
    /// This node's endpoints, the external IPv4 endpoint first.
    var endpoints: [SocketAddress] = []
    var guessesPorts: Bool = true
    /// The nodes with which a relayed path is not enough, because one of the two must relay for the other.
    var needDirectPaths: Set<NodeID> = []
    var running: [NodeID: Meeting] = [:]
    var arrivals: [NodeID: Arrival] = [:]
    var history: MeetingHistory = MeetingHistory()
    /// When to knock at the unreached machines again, in case a port has been forwarded since.
    var nextRetry: BootInstant?

    /// The time for a probe on an existing path, and for its repetition.
    static let verificationTime: Duration = .milliseconds(1_500)
    static let arrivalCheckInterval: Duration = .milliseconds(250)
    /// From the start of the meeting, for the hellos and a join by invitation.
    static let arrivalLifetime: Duration = .seconds(120)
    /// Knocks can cross, so that the two nodes first use different paths.
    static let sourceLimit: Int = 4
    static let retryInterval: Duration = .seconds(15)

    var deadline: BootInstant? {
        earlier(
            nextRetry,
            earlier(running.values.map(\.nextStep).min(), arrivals.values.map(\.nextCheck).min()))
    }

    func request(of node: NodeID, hasRandomPorts: Bool) -> MeetingRequest {
        MeetingRequest(
            node: node, attemptID: attemptID, hasRandomPorts: hasRandomPorts,
            guessesPorts: guessesPorts, endpoints: endpoints,
            replies: running.sorted { $0.key < $1.key }.compactMap(\.value.reply))
    }

    /// The meeting to give up for a new one; `nil` if there is room, or all are making progress.
    var expendable: NodeID? {
        guard running.count >= MeetingRequest.replyLimit else { return nil }
        return running.filter { !$1.isAnswered }.min {
            ($0.value.startedAt, $0.key) < ($1.value.startedAt, $1.key)
        }?.key
    }

    /// Returns the node that a knock from `tag` comes from, if one is expected.
    func expectedNode(withTag tag: UInt64, at now: BootInstant) -> NodeID? {
        let unreached: [NodeID] = history.unreached(at: now).map(\.node)
        return (Array(running.keys) + Array(arrivals.keys) + unreached)
            .filter { $0.bytes.prefix64 == tag }.min()
    }
}
