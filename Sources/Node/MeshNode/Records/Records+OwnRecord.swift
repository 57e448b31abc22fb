import Ledger
import Membership
import MeshBase
import NetAddress

/// What this machine says about itself.
extension Records {
    /// Publishes this machine's name, address claim and endpoints.
    mutating func publishRecord(_ context: inout StepContext) {
        let record = MachineRecord(
            hostname: hostname, ipv4: address.ipv4, priority: address.priority,
            endpoints: localEndpoints + [mappedAddress].compactMap { $0 })
        publish(
            bucket: MachineRecord.bucket, key: MachineRecord.key, value: record.encode(), &context)
    }

    /// What this node said about itself in an earlier life.
    var formerRecord: MachineRecord? {
        guard
            let entry = ledger.entry(
                bucket: MachineRecord.bucket, key: MachineRecord.key, owner: node),
            !entry.isTombstone
        else { return nil }
        return try? MachineRecord(decoding: entry.value)
    }

    /// Changes what this machine says beside its record and publishes it, if it is another thing now.
    mutating func updateFacts(
        _ context: inout StepContext, _ change: (inout MachineFacts) -> Void
    ) {
        let former = facts
        change(&facts)
        // Guests may send to what this machine advertises.
        if facts.offeredNetworks != former.offeredNetworks
            || facts.offeredExit != former.offeredExit
        {
            context.act(.forwardingChanged)
        }
        publish(
            bucket: MachineFacts.bucket, key: MachineFacts.key, value: facts.encoded, &context)
    }

    /// Shows everybody this machine's certificate, which may be another one than before.
    mutating func publish(
        _ certificate: MembershipCertificate, _ context: inout StepContext
    ) {
        self.certificate = certificate
        publish(
            bucket: LedgerBucket.members, key: LedgerBucket.certificateKey,
            value: certificate.encode(), &context)
    }

    /// The networks of this machine changed.
    mutating func setLocalAddresses(_ addresses: [IPAddress], _ context: inout StepContext) {
        localAddresses = addresses
        publishRecord(&context)
    }

    /// A gateway listens for this machine, or has stopped to.
    mutating func setMappedAddress(_ address: SocketAddress?, _ context: inout StepContext) {
        mappedAddress = address
        publishRecord(&context)
    }
}
