import MeshBase
import NetAddress

/// Whether a stranger's datagram reaches this node. A public address does not prove that, because a
/// firewall may admit only responses.
struct InboundEvidence {
    private var contacted: [IPAddress: BootInstant] = [:]
    private var provenAt: BootInstant?

    /// Well above the time for which firewalls keep an idle flow.
    private static let flowAge: Duration = .seconds(600)
    private static let contactLimit: Int = 512
    /// An operator can close the port at any time.
    private static let lifetime: Duration = .seconds(86_400)

    func isProven(at now: BootInstant) -> Bool {
        provenAt.map { now - $0 < Self.lifetime } ?? false
    }

    mutating func recordContact(with ip: IPAddress, at now: BootInstant) {
        guard ip.isIPv4, !ip.isInternal else { return }
        if contacted.count >= Self.contactLimit {
            contacted = contacted.filter { now - $0.value < Self.flowAge }
        }
        if contacted.count < Self.contactLimit { contacted[ip] = now }
    }

    /// Records a hello from a machine on the Internet that this node has no path to.
    mutating func recordHello(from ip: IPAddress, at now: BootInstant) {
        let isStranger = contacted[ip].map { now - $0 >= Self.flowAge } ?? true
        if isStranger, contacted.count < Self.contactLimit { provenAt = now }
    }

    mutating func forgetProof() { provenAt = nil }
}
