import Kademlia
import MeshBase
import NetAddress

/// The machines that have recently published a record in the DHT, but are not members yet.
struct Sightings: Sendable {
    private var machines: [UInt64: (address: IPAddress, expiresAt: BootInstant)] = [:]

    /// As many records as an hour's slots hold.
    private static let limit: Int = 48
    /// A running machine renews its record within this time, unless another one represents its site.
    private static let lifetime: Int64 = 40 * 60

    /// - Returns: whether the machine is new.
    mutating func add(_ record: RendezvousRecord, at now: Now) -> Bool {
        machines = machines.filter { now.boot < $1.expiresAt }
        let remaining = Self.lifetime - abs(now.wall.seconds - Int64(record.time))
        let isNew = machines[record.tag] == nil
        guard let address = record.endpoints.first?.ip, remaining > 0,
            !isNew || machines.count < Self.limit
        else { return false }
        machines[record.tag] = (address, now.boot + .seconds(remaining))
        return isNew
    }

    func addresses(at now: BootInstant) -> Set<IPAddress> {
        Set(machines.values.filter { now < $0.expiresAt }.map(\.address))
    }
}
