import MeshBase
import NetAddress

/// Whether a datagram from an unknown host reaches this node over IPv4. A public address does not prove that,
/// because a firewall may admit only responses.
struct InboundEvidence {
    private struct Flow {
        var usedAt: BootInstant
        /// This node has sent the first datagram, and not only responses.
        var isOutbound: Bool
    }

    private var flows: [IPAddress: Flow] = [:]
    private var firstContact: BootInstant?
    private var provenUntil: BootInstant = .zero

    /// Well above the time for which firewalls keep an idle flow.
    private static let flowAge: Duration = .seconds(600)
    /// More hosts than a DHT server contacts in that time.
    private static let flowLimit: Int = 4_096
    /// An operator can close the port at any time. New members are rare, and DHT queries are not.
    private static let helloLifetime: Duration = .seconds(86_400)
    private static let queryLifetime: Duration = .seconds(3_600)

    func isProven(at now: BootInstant) -> Bool { now < provenUntil }

    mutating func recordContact(with ip: IPAddress, at now: BootInstant) {
        record(Flow(usedAt: now, isOutbound: true), with: ip)
    }

    /// Records the hello of an unknown member.
    mutating func recordHello(from ip: IPAddress, at now: BootInstant) {
        guard knowsAllFlows(at: now), flow(with: ip, at: now)?.isOutbound != true else { return }
        provenUntil = now + Self.helloLifetime
    }

    mutating func recordQuery(from ip: IPAddress, at now: BootInstant) {
        let flow = flow(with: ip, at: now)
        if flow == nil, knowsAllFlows(at: now) {
            provenUntil = max(provenUntil, now + Self.queryLifetime)
        } else if !isProven(at: now) {
            record(Flow(usedAt: now, isOutbound: flow?.isOutbound ?? false), with: ip)
        }
    }

    mutating func forgetProof() { provenUntil = .zero }

    /// The router keeps the flows of the previous run, also if the machine has been reinstalled.
    private func knowsAllFlows(at now: BootInstant) -> Bool {
        flows.count < Self.flowLimit && now - (firstContact ?? now) >= Self.flowAge / 2
    }

    private func flow(with ip: IPAddress, at now: BootInstant) -> Flow? {
        flows[ip].flatMap { now - $0.usedAt < Self.flowAge ? $0 : nil }
    }

    private mutating func record(_ flow: Flow, with ip: IPAddress) {
        guard ip.isIPv4, !ip.isInternal else { return }
        firstContact = firstContact ?? flow.usedAt
        if flows.count >= Self.flowLimit {
            flows = flows.filter { flow.usedAt - $0.value.usedAt < Self.flowAge }
        }
        if flows.count < Self.flowLimit { flows[ip] = flow }
    }
}
