import MeshBase
import NetAddress

/// Whether a stranger's datagram reaches this node over IPv4. A public address does not prove that,
/// because a firewall may admit only responses.
struct InboundEvidence {
    private var contacted: [IPAddress: BootInstant] = [:]
    private var firstContact: BootInstant?
    private var provenUntil: BootInstant = .zero

    /// Well above the time for which firewalls keep an idle flow.
    private static let flowAge: Duration = .seconds(600)
    /// More hosts than a DHT server contacts in that time.
    private static let contactLimit: Int = 4_096
    /// An operator can close the port at any time. New members are rare, and DHT queries are not.
    private static let helloLifetime: Duration = .seconds(86_400)
    private static let queryLifetime: Duration = .seconds(3_600)

    func isProven(at now: BootInstant) -> Bool { now < provenUntil }

    mutating func recordContact(with ip: IPAddress, at now: BootInstant) {
        guard ip.isIPv4, !ip.isInternal else { return }
        firstContact = firstContact ?? now
        if contacted.count >= Self.contactLimit {
            contacted = contacted.filter { now - $0.value < Self.flowAge }
        }
        if contacted.count < Self.contactLimit { contacted[ip] = now }
    }

    /// Records the hello of a new member.
    mutating func recordHello(from ip: IPAddress, at now: BootInstant) {
        if isStranger(ip, at: now) { provenUntil = now + Self.helloLifetime }
    }

    /// Records a DHT query. After a restart, one can still arrive on a flow of the previous run.
    mutating func recordQuery(from ip: IPAddress, at now: BootInstant) {
        guard now - (firstContact ?? now) >= Self.flowAge / 2, isStranger(ip, at: now) else {
            if !isProven(at: now) { recordContact(with: ip, at: now) }
            return
        }
        provenUntil = max(provenUntil, now + Self.queryLifetime)
    }

    mutating func forgetProof() { provenUntil = .zero }

    private func isStranger(_ ip: IPAddress, at now: BootInstant) -> Bool {
        contacted.count < Self.contactLimit
            && contacted[ip].map { now - $0 >= Self.flowAge } ?? true
    }
}
