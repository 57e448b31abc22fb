import Ledger
import Membership
import MeshBase
import NetAddress

/// Publishes this machine's own entries.
extension Records {
    /// Publishes this machine's name, address claim and endpoints.
    mutating func publishRecord(_ context: inout StepContext) {
        // A machine with many addresses must not run out of room for those that work from outside.
        let forwarded = forwardedEndpoints.prefix(MachineRecord.endpointLimit / 2)
        let local = localEndpoints.prefix(max(MachineRecord.endpointLimit - forwarded.count, 0))
        let record = MachineRecord(
            hostname: hostname, ipv4: address.ipv4, priority: address.priority,
            endpoints: Array(local) + forwarded.filter { !local.contains($0) })
        publish(
            bucket: MachineRecord.bucket, key: MachineRecord.key, value: record.encode(), &context)
    }

    /// This node's record as stored in the ledger, possibly by a previous run.
    var storedRecord: MachineRecord? { record(of: node) }

    func record(of machine: NodeID) -> MachineRecord? {
        guard
            let entry = ledger.entry(
                bucket: MachineRecord.bucket, key: MachineRecord.key, owner: machine),
            !entry.isTombstone
        else { return nil }
        return try? MachineRecord(decoding: entry.value)
    }

    /// Publishes this machine's facts if they changed.
    mutating func publish(_ new: MachineFacts, _ context: inout StepContext) {
        guard new != facts else { return }
        facts = new
        publish(
            bucket: MachineFacts.bucket, key: MachineFacts.key, value: facts.encoded, &context)
    }

    /// Publishes this machine's current certificate.
    mutating func publish(
        _ certificate: MembershipCertificate, _ context: inout StepContext
    ) {
        publish(
            bucket: LedgerBucket.members, key: LedgerBucket.certificateKey,
            value: certificate.encode(), &context)
    }

    /// Publishes this machine's hostname if it changed.
    mutating func setHostname(_ name: String, _ context: inout StepContext) {
        guard name != hostname else { return }
        context.log(.notice, "changed the hostname from \(hostname) to \(name)")
        if name.lowercased() != hostname.lowercased() { renewHostnameClaim(for: name, &context) }
        hostname = name
        publishRecord(&context)
    }

    /// Publishes this machine's new local addresses.
    mutating func setLocalAddresses(_ addresses: [IPAddress], _ context: inout StepContext) {
        localAddresses = addresses
        publishRecord(&context)
    }

    /// Publishes the external addresses that are forwarded to this machine.
    mutating func setForwardedEndpoints(_ endpoints: [SocketAddress], _ context: inout StepContext)
    {
        guard endpoints != forwardedEndpoints else { return }
        forwardedEndpoints = endpoints
        publishRecord(&context)
    }
}
