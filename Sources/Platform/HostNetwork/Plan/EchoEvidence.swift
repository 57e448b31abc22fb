import MeshBase
import NetAddress

/// Detects a link that passes ARP but no IP packets: hosts that responded to pings have all stopped.
struct EchoEvidence: Sendable {
    /// The hosts may have a new firewall rule, so the verdict ends.
    private static let lifetime: Duration = .seconds(300)

    private var tried: Set<IPAddress> = []
    private var responders: Set<IPAddress> = []
    private var lastReply: BootInstant = .zero
    private(set) var hasFailed: Bool = false

    /// Returns the hosts to ping.
    ///
    /// - Parameter hosts: those whose link-layer address is known, the most recent first.
    mutating func observe(hosts: [IPAddress], replies: Set<IPAddress>, at now: BootInstant)
        -> [IPAddress]
    {
        if now - lastReply > Self.lifetime, !responders.isEmpty { self = EchoEvidence() }
        tried.formIntersection(hosts)
        responders = responders.union(replies).intersection(hosts)
        if !replies.isDisjoint(with: hosts) { lastReply = now }
        let silence = now - lastReply
        // A host that never responds to pings may be working.
        hasFailed =
            silence >= SubnetWatch.failureTime && !hosts.isEmpty && responders.count == hosts.count
        let new = hosts.filter { tried.insert($0).inserted }
        guard silence >= SubnetWatch.quietTime else { return new }
        let known = hosts.filter(responders.contains)
        return new + known.prefix(silence < SubnetWatch.doubtTime ? 1 : known.count)
    }
}
