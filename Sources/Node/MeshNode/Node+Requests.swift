import ClusterModel
import Cryptography
import DNS
import Ledger
import MeshBase

/// The requests that need several components. Call them inside ``perform(at:into:_:)``.
extension Node {
    /// Whether a request for the lease would now find the session holding it.
    package func isLeaseGranted(_ name: String, session: UInt64) -> Bool {
        cluster.leases.isGranted(name, session: session)
    }

    /// Publishes a DNS record, and returns all records that this node now has under the name.
    package mutating func publish(
        name: String, type: String, data: String, ttl: UInt32?
    ) throws(NameProblem) -> [NameRecord] {
        let key = try records.publishName(
            name, type: type, data: data, ttl: ttl, besides: members, &context)
        step()
        return records.nameRecords.filter { $0.author == id && $0.name == key }
    }

    /// Adds a guest. Each member accepts its handshakes as soon as the entry arrives.
    ///
    /// - Parameter allowsExit: whether the guest may use an exit node. This member must be one.
    package mutating func addGuest(
        _ name: String, key: StaticPublicKey, allowsExit: Bool = false
    ) throws(GuestProblem) -> GuestStatus {
        let now = context.now.boot
        let address = records.freeAddress(for: NodeID(key.bytes), mesh, at: now)
        try guests.validate(name.lowercased(), key, allowsExit: allowsExit, machines, peering)
        guard names.owner(ofName: name) == nil else { throw .taken(name.lowercased()) }
        let entry = GuestEntry.added(name: name.lowercased(), ipv4: address, allowsExit: allowsExit)
        do throws(LedgerWriteError) {
            try records.put(
                bucket: GuestEntry.bucket, key: GuestEntry.key(of: key), value: entry.encoded,
                &context)
        } catch {
            throw .ledger(error)
        }
        step()
        guard let status = guestStatus(at: now).first(where: { $0.guest.key == key }) else {
            throw .full
        }
        return status
    }

    /// Removes any member's guest. Each member closes its sessions when the entry arrives.
    package mutating func removeGuest(_ name: String) throws(GuestProblem) -> GuestStatus {
        guard let found = guestStatus(at: context.now.boot).guest(named: name) else {
            throw .missing(name)
        }
        do throws(LedgerWriteError) {
            try records.removeGuest(found.guest.key, from: guests.book, &context)
        } catch {
            throw .ledger(error)
        }
        return found
    }

    /// Lets traffic leave directly while the exit node is unreachable, for example to sign in to a
    /// captive portal. Returns `false`, and changes nothing, unless traffic is being blocked.
    package mutating func bypassExit(for duration: Duration) -> Bool {
        guard internetPath == .nowhere || routes.exit.bypassEnd != nil else { return false }
        routes.exit.bypass(for: duration, &context)
        return true
    }

    /// Starts to validate a command. Exactly one ``MaintenanceOutput/reply(id:_:)`` follows.
    package mutating func submit(_ command: MaintenanceCommand, id: UInt64) {
        cluster.maintenance.submit(command, id: id, &context)
        runMaintenanceTimers()
    }

    /// Handles the result of a ``MaintenanceOutput/run(_:for:)``.
    package mutating func finishMaintenanceTask(
        of part: MaintenancePart, with result: MaintenanceResult
    ) {
        guard supersededBy == nil else { return }
        cluster.finishMaintenanceTask(of: part, with: result, machines, records, &context)
    }
}
