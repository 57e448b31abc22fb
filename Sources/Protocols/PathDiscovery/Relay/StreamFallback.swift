import MeshBase
import NetAddress

/// Reaches members by TCP while nothing from afar answers by UDP.
///
/// In a network that drops UDP, from start to relay:
/// 1. hellos stay without an answer for a moment, whatever address they go to
/// 2. the addresses of members are tried by TCP: at the number of their UDP port, and TLS on 443
/// 3. a stream gets a virtual address, a hello goes there, a member answers
/// 4. it is one more path to that member, and that member a relay like any other
/// 5. when UDP has answered for a minute, the streams are closed
struct StreamFallback {
    private struct Stream {
        /// `nil` for one that the other end opened.
        let kind: StreamKind?
        /// Where the other end is.
        let remote: SocketAddress
    }

    /// An attempt to reach a member by TCP.
    private struct Attempt: Hashable {
        let address: SocketAddress
        let kind: StreamKind
    }

    /// By their virtual addresses.
    private var streams: [SocketAddress: Stream] = [:]
    /// Attempts under way, and when they began.
    private var attempts: [Attempt: BootInstant] = [:]
    /// Rounds of attempts since a stream last led to a member.
    private var rounds = 0
    /// When it is next asked whether streams are needed.
    private(set) var deadline: BootInstant?
    /// Since when UDP answers, while streams are still open.
    private var udpAnswersSince: BootInstant?
    /// When those that answer by TCP were last tried by UDP.
    private var lastRetry: BootInstant?

    /// The interpreter has its own bounds, well below.
    private static let streamLimit = 1_024
    /// Two hellos and their pauses: whoever is there has answered by then.
    private static let answerTime = Duration.milliseconds(1_500)
    /// Streams that a node keeps: the second is there when the first breaks.
    private static let wantedStreams = 2
    /// At once: the plain port and 443 of two members.
    private static let attemptLimit = 4
    /// Longer than any interpreter tries.
    private static let attemptTime = Duration.seconds(10)
    /// For so long UDP has to answer before streams are given up, and TCP before UDP is tried again.
    private static let relapseTime = Duration.seconds(60)

    // MARK: - Streams

    var hasStreams: Bool { !streams.isEmpty }

    func remote(of address: SocketAddress) -> SocketAddress? { streams[address]?.remote }

    func kind(of address: SocketAddress) -> StreamKind? { streams[address]?.kind }

    /// The virtual addresses of all streams, sorted.
    var addresses: [SocketAddress] { streams.keys.sorted() }

    /// Records the outcome of an attempt; the next round is due by itself.
    mutating func endAttempt(at address: SocketAddress, _ kind: StreamKind) {
        attempts[Attempt(address: address, kind: kind)] = nil
    }

    /// Adds a stream.
    ///
    /// - Parameter kind: `nil` for one that the other end opened.
    /// - Returns: false if it is none, or there are too many.
    mutating func add(
        _ address: SocketAddress, _ kind: StreamKind?, to remote: SocketAddress
    ) -> Bool {
        guard address.isStream, streams.count < Self.streamLimit else { return false }
        streams[address] = Stream(kind: kind, remote: remote)
        return true
    }

    /// - Returns: false if there was none.
    mutating func remove(_ address: SocketAddress) -> Bool {
        streams.removeValue(forKey: address) != nil
    }

    /// A path through a stream ended: others are looked for without the pauses of before.
    mutating func forgetRounds() { rounds = 0 }

    // MARK: - Whether streams are needed

    /// Has it checked whether streams are needed, as soon as a member had time to answer by UDP.
    mutating func checkSoon(at now: BootInstant) { check(by: now + Self.answerTime) }

    /// The same, unless there is a check to come.
    mutating func checkIfIdle(at now: BootInstant) {
        if deadline == nil { checkSoon(at: now) }
    }

    private mutating func check(by time: BootInstant) { deadline = earlier(deadline, time) }

    /// Begins a check that is due.
    ///
    /// - Returns: whether some member on another network answers by UDP. If so, ``close(at:)`` is next,
    ///   otherwise ``retryByUDP(at:)`` and ``connect(to:among:at:)``.
    mutating func beginCheck(among peers: PeerTable<PeerPaths>, at now: BootInstant) -> Bool {
        deadline = nil
        attempts = attempts.filter { now - $0.value < Self.attemptTime }
        return peers.values.contains { peer in
            peer.paths.contains { address, path in
                !address.isVirtual && !address.ip.isPrivate && !address.ip.isLinkLocal
                    && path.isUsable(at: now)
            }
        }
    }

    /// The streams to close, now that UDP answers, if it has for long enough.
    mutating func close(at now: BootInstant) -> [SocketCommand] {
        rounds = 0
        let own = streams.filter { $0.value.kind != nil }.keys
        guard !own.isEmpty else { return [] }
        let since = udpAnswersSince ?? now
        udpAnswersSince = since
        guard now - since >= Self.relapseTime else {
            check(by: since + Self.relapseTime)
            return []
        }
        return own.sorted { $0.port < $1.port }.map { .disconnect($0) }
    }

    /// The members reached by TCP that are to be tried by UDP again.
    mutating func retryByUDP(at now: BootInstant) -> [SocketAddress] {
        udpAnswersSince = nil
        guard !plainRemotes.isEmpty, now - (lastRetry ?? .zero) >= Self.relapseTime else {
            return []
        }
        lastRetry = now
        return plainRemotes.sorted()
    }

    /// Where the streams lead whose port is also the member's UDP port.
    private var plainRemotes: [SocketAddress] {
        streams.values.filter { $0.kind == .plain }.map(\.remote)
    }

    /// The next attempts.
    ///
    /// - Parameters:
    ///   - targets: the addresses that get hellos, those that the user named first.
    ///   - reached: hosts to which other virtual paths lead.
    mutating func connect(
        to targets: [(address: SocketAddress, source: CandidateSource)],
        among peers: PeerTable<PeerPaths>, except reached: Set<IPAddress>, at now: BootInstant
    ) -> [SocketCommand] {
        if !plainRemotes.isEmpty { check(by: now + Self.relapseTime) }
        let all = possibleAttempts(
            to: addresses(of: targets, among: peers).filter { !reached.contains($0.ip) })
        guard !all.isEmpty, streams.values.count(where: { $0.kind != nil }) < Self.wantedStreams
        else { return [] }
        var commands: [SocketCommand] = []
        for offset in all.indices where attempts.count < Self.attemptLimit {
            let attempt = all[(rounds * Self.attemptLimit + offset) % all.count]
            guard attempts[attempt] == nil else { continue }
            attempts[attempt] = now
            commands.append(.connect(attempt.address, attempt.kind))
        }
        rounds += 1
        // 1 s, doubled with every second round, at most a minute.
        check(by: now + .seconds(min(60, 1 << min(rounds / 2, 6))))
        return commands
    }

    /// Where members may listen.
    private func addresses(
        of targets: [(address: SocketAddress, source: CandidateSource)],
        among peers: PeerTable<PeerPaths>
    ) -> [SocketAddress] {
        // Private addresses of another network lead nowhere, unless the user knows better.
        var result = targets.filter { !$0.address.ip.isPrivate || $0.source == .configured }
            .map(\.address)
        for node in peers.keys.sorted() {
            guard let peer = peers[node] else { continue }
            for address in peer.candidates + peer.provenAddresses
            where !address.isVirtual && !address.ip.isPrivate && !result.contains(address) {
                result.append(address)
            }
        }
        return result
    }

    /// By plain TCP and by TLS at each host to which no stream leads.
    private func possibleAttempts(to addresses: [SocketAddress]) -> [Attempt] {
        let reached = Set(streams.values.map(\.remote.ip))
        var result: [Attempt] = []
        for address in addresses where !address.ip.isLinkLocal && !reached.contains(address.ip) {
            result.append(Attempt(address: address, kind: .plain))
            let secure = Attempt(address: SocketAddress(ip: address.ip, port: 443), kind: .tls)
            if !result.contains(secure) { result.append(secure) }
        }
        return result
    }

    func fingerprint(into hash: inout Fingerprint) {
        for address in streams.keys.sorted() { hash.mix(address.description) }
        hash.mix(deadline)
        hash.mix(rounds)
        hash.mix(attempts.count)
    }
}
