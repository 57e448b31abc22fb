import MeshBase
import NetAddress

/// Falls back to TCP while no member on another network, or no configured peer, responds over UDP.
///
/// On a network that blocks UDP:
///
/// 1. Hellos to all addresses get no response.
/// 2. The node tries each member over TCP on its UDP port number, and over TLS on port 443.
/// 3. A stream gets a virtual address, and a member responds to the hello sent there.
/// 4. The stream is another path to that member, which can then act as a relay.
/// 5. Once UDP has worked for a minute, the streams are closed.
struct StreamFallback {
    private struct Stream {
        /// `nil` for an inbound stream.
        let kind: StreamKind?
        let remote: SocketAddress
        /// Set when the path over the stream breaks.
        var closeAt: BootInstant?
    }

    /// A TCP connection attempt.
    private struct Attempt: Hashable {
        let address: SocketAddress
        let kind: StreamKind
    }

    var transport: TransportMode = .auto
    /// Keyed by virtual address.
    private var streams: [SocketAddress: Stream] = [:]
    /// Pending attempts and their start times.
    private var attempts: [Attempt: BootInstant] = [:]
    /// Rounds of attempts since a stream last reached a member.
    private var rounds = 0
    /// The attempts so far in these rounds, to configured peers and to other members.
    private var turns: (configured: Int, others: Int) = (0, 0)
    /// When a stream that had reached a member last closed, or a standby was first missing.
    private var lostAt: BootInstant?
    /// When to check next whether streams are needed.
    private(set) var deadline: BootInstant?
    /// When UDP started to work while streams were still open.
    private var udpWorkingSince: BootInstant?
    /// When the members reached over TCP were last retried over UDP.
    private var lastRetry: BootInstant?
    /// When a host first accepted a stream, unless a member on another network has responded since.
    private var ignoredSince: BootInstant?

    /// The runtime that executes the socket commands has its own, much lower limits.
    private static let streamLimit = 1_024
    /// Long enough for two hellos and their responses.
    private static let responseWait = Duration.milliseconds(1_500)
    /// How long TCP may retransmit after a stream's path has broken.
    private static let recoveryTime = Duration.seconds(5)
    /// One stream, plus a standby.
    private static let wantedStreams = 2
    /// Concurrent attempts: plain TCP and TLS to two configured peers, and to two other members.
    private static let attemptLimit = 4
    /// Longer than the runtime's connect timeout.
    private static let attemptTime = Duration.seconds(10)
    /// Most outages are over by then. Until then, the backoff stays short.
    private static let outageTime = Duration.seconds(600)
    /// How long UDP must work before streams are closed, and how often UDP is retried.
    private static let holdDownTime = Duration.seconds(60)

    // MARK: - Streams

    var hasStreams: Bool { !streams.isEmpty }

    func remote(of address: SocketAddress) -> SocketAddress? { streams[address]?.remote }

    func kind(of address: SocketAddress) -> StreamKind? { streams[address]?.kind }

    /// The virtual addresses of all streams, sorted.
    var addresses: [SocketAddress] { streams.keys.sorted() }

    /// Records that an attempt finished. The next round is already scheduled.
    mutating func endAttempt(at address: SocketAddress, _ kind: StreamKind) {
        attempts[Attempt(address: address, kind: kind)] = nil
    }

    /// Adds a stream.
    ///
    /// - Parameter kind: `nil` for an inbound stream.
    /// - Returns: `false` if `address` is not a stream address or the table is full.
    mutating func add(
        _ address: SocketAddress, _ kind: StreamKind?, to remote: SocketAddress
    ) -> Bool {
        guard address.isStream, streams.count < Self.streamLimit else { return false }
        streams[address] = Stream(kind: kind, remote: remote)
        return true
    }

    /// - Returns: `false` if there was no such stream.
    mutating func remove(_ address: SocketAddress) -> Bool {
        streams.removeValue(forKey: address) != nil
    }

    /// Resets the backoff after a path over a stream closed.
    mutating func resetBackoff(at now: BootInstant) {
        (rounds, turns, lostAt) = (0, (0, 0), now)
        ignoredSince = nil
    }

    /// Records that a host has accepted a stream, and is now expected to respond to a hello.
    mutating func awaitResponse(at now: BootInstant) { ignoredSince = ignoredSince ?? now }

    /// Whether hosts accept streams but have long ignored the hellos, as members do with a revoked node.
    func isIgnored(at now: BootInstant) -> Bool {
        ignoredSince.map { now - $0 >= Self.outageTime } ?? false
    }

    /// Schedules a check of a stream whose path has lost its probes. Silence alone proves nothing,
    /// because an idle stream's last datagram needs no response.
    mutating func pathBroke(on address: SocketAddress, at now: BootInstant) {
        streams[address]?.closeAt = now + Self.recoveryTime
        check(by: now + Self.recoveryTime)
    }

    /// Returns commands to close the streams whose paths have stayed broken.
    mutating func closeBroken(among peers: PeerTable<PeerPaths>, at now: BootInstant)
        -> [SocketCommand]
    {
        var commands: [SocketCommand] = []
        for address in addresses {
            guard let closeAt = streams[address]?.closeAt else { continue }
            guard closeAt <= now else {
                check(by: closeAt)
                continue
            }
            streams[address]?.closeAt = nil
            if !peers.values.contains(where: { $0.paths[address]?.isBroken == false }) {
                commands.append(.disconnect(address))
            }
        }
        return commands
    }

    // MARK: - Whether streams are needed

    /// Schedules a check for when members have had time to respond over UDP.
    mutating func checkSoon(at now: BootInstant) { check(by: now + Self.responseWait) }

    /// Schedules a check unless one is pending.
    mutating func checkIfIdle(at now: BootInstant) {
        if deadline == nil { checkSoon(at: now) }
    }

    private mutating func check(by time: BootInstant) { deadline = earlier(deadline, time) }

    /// Starts a check that is due.
    ///
    /// - Returns: whether a member on another network responds over UDP. If so, call ``close(at:)``
    ///   next; otherwise call ``connect(to:configured:among:except:isMetered:at:)``.
    mutating func beginCheck(
        among peers: PeerTable<PeerPaths>, isOnLink: (SocketAddress) -> Bool, at now: BootInstant
    ) -> Bool {
        deadline = nil
        attempts = attempts.filter { now - $0.value < Self.attemptTime }
        if let since = ignoredSince {
            let hasResponse = peers.values.contains { peer in
                peer.paths.contains { !isOnLink($0) && $1.lastResponse ?? .zero >= since }
            }
            if hasResponse { ignoredSince = nil }
        }
        return peers.values.contains { peer in
            peer.paths.contains { address, path in
                !address.isVirtual && !address.ip.isInternal && !isOnLink(address)
                    && path.isUsable(at: now)
            }
        }
    }

    /// Returns commands to close the outbound streams, if UDP has worked for long enough.
    mutating func close(at now: BootInstant) -> [SocketCommand] {
        (rounds, turns) = (0, (0, 0))
        let own = streams.filter { $0.value.kind != nil }.keys
        guard !own.isEmpty else { return [] }
        let since = udpWorkingSince ?? now
        udpWorkingSince = since
        guard now - since >= Self.holdDownTime else {
            check(by: since + Self.holdDownTime)
            return []
        }
        return own.sorted { $0.port < $1.port }.map { .disconnect($0) }
    }

    /// Returns the addresses reached over TCP that are due for a retry over UDP.
    mutating func retryByUDP(at now: BootInstant) -> [SocketAddress] {
        // Once UDP works, these members need UDP paths before their streams are closed.
        let isDue = udpWorkingSince == now || now - (lastRetry ?? .zero) >= Self.holdDownTime
        guard !plainRemotes.isEmpty, isDue else { return [] }
        lastRetry = now
        return plainRemotes.sorted()
    }

    /// The remote addresses of plain TCP streams, whose port is also the member's UDP port.
    var plainRemotes: [SocketAddress] {
        streams.values.filter { $0.kind == .plain }.map(\.remote)
    }

    /// Returns the next connection attempts.
    ///
    /// - Parameters:
    ///   - targets: the hello targets; `nil` to try only the configured peers.
    ///   - configured: the configured peers. They get streams even if others have enough, because
    ///     two nodes without UDP need a relay in common.
    ///   - reached: hosts that other paths already reach.
    ///   - isMetered: whether to do without a standby stream to other members.
    mutating func connect(
        to targets: [(address: SocketAddress, source: CandidateSource)]?,
        configured: [SocketAddress], among peers: PeerTable<PeerPaths>,
        except reached: Set<IPAddress>, isMetered: Bool, at now: BootInstant
    ) -> [SocketCommand] {
        udpWorkingSince = nil
        if !plainRemotes.isEmpty { check(by: now + Self.holdDownTime) }
        let own = streams.values.filter { $0.kind != nil }.map(\.remote.ip)
        var wanted =
            own.count(where: configured.map(\.ip).contains) < Self.wantedStreams ? configured : []
        if let targets, own.count < (isMetered ? 1 : Self.wantedStreams) {
            wanted += addresses(of: targets, among: peers).filter { !configured.contains($0) }
        }
        let all = possibleAttempts(to: wanted.filter { !reached.contains($0.ip) })
        guard !all.isEmpty else { return [] }
        // Members behind NATs let attempts time out, which must not delay those to a returning hub.
        let hubs = Set(configured.map(\.ip))
        let width = isMetered && isIgnored(at: now) ? 1 : Self.attemptLimit
        let toHubs = start(all, from: turns.configured, limit: width, at: now) {
            hubs.contains($0.address.ip)
        }
        let toOthers = start(all, from: turns.others, limit: width, at: now) {
            !hubs.contains($0.address.ip)
        }
        turns = (turns.configured + toHubs.count, turns.others + toOthers.count)
        rounds += 1
        // The other relay may only be starting later.
        if !own.isEmpty, lostAt == nil { lostAt = now }
        let limit = lostAt.map { now - $0 < Self.outageTime } == true ? 3 : 60
        // 1 s, doubled with every second round.
        check(by: now + .seconds(min(limit, 1 << min(rounds / 2, 6))))
        return toHubs + toOthers
    }

    /// Starts the attempts of one group in rotation, up to its limit.
    private mutating func start(
        _ all: [Attempt], from turn: Int, limit: Int, at now: BootInstant,
        where isInGroup: (Attempt) -> Bool
    ) -> [SocketCommand] {
        let group = all.filter(isInGroup)
        let free = max(0, limit - attempts.keys.count(where: isInGroup))
        let next = group.indices.map { group[(turn + $0) % group.count] }.filter {
            attempts[$0] == nil
        }.prefix(free)
        for attempt in next { attempts[attempt] = now }
        return next.map { .connect($0.address, $0.kind) }
    }

    /// Returns the addresses at which members may listen.
    private func addresses(
        of targets: [(address: SocketAddress, source: CandidateSource)],
        among peers: PeerTable<PeerPaths>
    ) -> [SocketAddress] {
        // Private addresses of another network are unreachable, so skip them unless they are
        // configured.
        var result = targets.filter { !$0.address.ip.isInternal || $0.source == .configured }
            .map(\.address)
        for node in peers.keys.sorted() {
            guard let peer = peers[node] else { continue }
            for address in peer.candidates + peer.provenAddresses
            where !address.isVirtual && !address.ip.isInternal && !result.contains(address) {
                result.append(address)
            }
        }
        return result
    }

    /// Returns a plain TCP and a TLS attempt for each host that has no stream.
    private func possibleAttempts(to addresses: [SocketAddress]) -> [Attempt] {
        let reached = Set(streams.values.map(\.remote.ip))
        var result: [Attempt] = []
        for address in addresses where !address.ip.isLinkLocal && !reached.contains(address.ip) {
            let plain = Attempt(address: address.routed, kind: .plain)
            if transport != .tls, !result.contains(plain) { result.append(plain) }
            let secure = Attempt(address: SocketAddress(ip: address.ip, port: 443), kind: .tls)
            if !result.contains(secure) { result.append(secure) }
        }
        return result
    }
}
