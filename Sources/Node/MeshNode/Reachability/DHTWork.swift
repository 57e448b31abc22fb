import Kademlia
import MeshBase
import PathDiscovery

/// What a node does in the DHT, which follows from the members that it reaches and misses.
///
/// One node per site scans the records and listens for requests. No node listens in a mesh that has
/// a reachable relay, because a newcomer finds that member's record and needs no help.
struct DHTWork: Equatable, Sendable {
    /// What the work depends on.
    struct Situation {
        /// Whether the node can use signals: not in an encrypted DHT, and not without UDP.
        var canSignal: Bool = true
        var isOnline: Bool = true
        var isMetered: Bool = false
        var isVisitor: Bool = false
        var isIsolated: Bool = false
        /// Whether this node relays, and non-members can reach it.
        var isReachableRelay: Bool = false
        var hasReachableRelay: Bool = false
        var hasUnmeteredConnection: Bool = false
        /// Whether another node on the LAN represents the site, and should go on doing so.
        var isRepresented: Bool = false
        /// Whether the node has no path to an online member, and one of the two needs it.
        var lacksPath: Bool = false
        /// The other members on the LAN.
        var localMembers: Int = 0
    }

    /// Whether the node sends nothing to the DHT.
    private(set) var isPaused: Bool = false
    private(set) var effort: DHTEffort = DHTEffort()
    private(set) var role: DiscoveryRole = []

    private static let meteredScanFactor: Int = 4

    init() {}

    init(_ situation: Situation) {
        let hasRelay =
            situation.hasReachableRelay || situation.isReachableRelay && !situation.isIsolated
        let isRelieved =
            situation.isMetered && situation.hasUnmeteredConnection
            || situation.canSignal && situation.isRepresented && !situation.isReachableRelay
        let needsMeetings = situation.canSignal && !hasRelay
        let isActive = !isRelieved || needsMeetings && situation.lacksPath
        isPaused = !isActive && situation.isMetered
        // Without signals, only a scan can heal a partition.
        let period =
            situation.canSignal && !situation.isReachableRelay ? DHTEffort.usualScanPeriod : 1
        effort.scanPeriod =
            isRelieved ? nil : period * (situation.isMetered ? Self.meteredScanFactor : 1)
        if isActive, needsMeetings {
            effort.pollInterval =
                situation.isMetered ? SignalTiming.meteredPoll : SignalTiming.idlePoll
        }
        effort.hostLimit = HostBudget.share(
            neighbors: situation.localMembers, representsSite: !isRelieved, needsSignals: listens)
        guard situation.canSignal, situation.isOnline, !situation.isVisitor else { return }
        if !isRelieved { role.insert(.representsSite) }
        if situation.isReachableRelay { role.insert(.reachableRelay) }
    }

    var listens: Bool { effort.pollInterval != nil }
}

/// What a machine does for the others in the DHT.
package struct DiscoveryRole: OptionSet, Hashable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) {
        self.rawValue = rawValue
    }

    /// Scans and listens for the machines on its LAN.
    package static let representsSite: DiscoveryRole = DiscoveryRole(rawValue: 1)
    /// Relays, publishes its record, and receives the datagrams of non-members.
    package static let reachableRelay: DiscoveryRole = DiscoveryRole(rawValue: 2)
}

extension MachineFacts {
    package var discoveryRole: DiscoveryRole {
        get { DiscoveryRole(rawValue: self[.discoveryRole]?.first ?? 0) }
        set { self[.discoveryRole] = newValue.isEmpty ? nil : [newValue.rawValue] }
    }

    /// A member that finds itself here listens for requests, even if another node represents its site.
    var soughtMembers: [UInt64] {
        get {
            var reader = ByteReader(self[.soughtMembers] ?? [])
            return Array(AnyIterator { try? reader.readUInt64() })
        }
        set {
            var writer = ByteWriter()
            for tag in newValue.prefix(Self.soughtLimit) { writer.write(tag) }
            self[.soughtMembers] = newValue.isEmpty ? nil : writer.bytes
        }
    }

    var meetingRequest: MeetingRequest? {
        get { self[.meetingRequest].flatMap { try? MeetingRequest(decoding: $0) } }
        set { self[.meetingRequest] = newValue?.encoded }
    }

    mutating func describeDiscovery(_ dht: DHTParticipant?) {
        discoveryRole = dht?.work.role ?? []
        soughtMembers = dht?.sought.map(\.bytes.prefix64).sorted() ?? []
        meetingRequest = dht?.gossipedRequest
        unreachedMachines = dht?.unreached ?? []
    }

    /// As many as can reply to one request.
    static let soughtLimit: Int = 6
}
