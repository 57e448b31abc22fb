import ClusterModel
import LinuxIO
import MeshBase

/// A lock that lets only one server join the datastore at a time.
protocol ServerJoinLock: AnyObject {
    /// Returns the name of the server that holds the lock, or `nil` if the lock is free.
    ///
    /// Releases the lock first if its holder has become a voting member or has timed out.
    func holder(_ nodes: [DatastoreNode]) throws(HostFailure) -> String?
    /// Tries to acquire the lock for `name`. Returns `false` if another server holds it.
    func take(for name: String) throws(HostFailure) -> Bool
    /// Releases the lock if `name` holds it. The last server to join holds it until the next join
    /// request.
    func release(from name: String) throws(HostFailure)
}

/// Longer than a joiner's own timeout.
private let joinLockTimeout = Duration.seconds(200)

/// A join lock in this machine's memory. This is enough for a datastore that accepts one learner at
/// a time and lists it as soon as it is granted.
final class LocalJoinLock: ServerJoinLock {
    private var held: (name: String, since: BootInstant)?

    func holder(_ nodes: [DatastoreNode]) -> String? {
        guard let current = held else { return nil }
        let isVoting = nodes.contains { $0.name == current.name && $0.isVoter }
        if isVoting || SystemClock.boot() - current.since > joinLockTimeout { held = nil }
        return held?.name
    }

    func take(for name: String) -> Bool {
        held = (name, SystemClock.boot())
        return true
    }

    func release(from name: String) {
        if held?.name == name { held = nil }
    }
}

/// A join lock stored in Kubernetes, which lists a server only after it has joined. All admitting
/// servers share the lock, whether they admit concurrently or in turn.
final class KubernetesJoinLock: ServerJoinLock {
    private let control: KubernetesClient
    /// The last reservation seen, and when it was first seen, to expire the lock of a crashed
    /// joiner.
    private var seen: (id: String, since: BootInstant)?

    init(_ control: KubernetesClient) {
        self.control = control
    }

    func holder(_ nodes: [DatastoreNode]) throws(HostFailure) -> String? {
        guard let held = try control.reservation() else {
            seen = nil
            return nil
        }
        if seen?.id != held.id { seen = (held.id, SystemClock.boot()) }
        // A restore brings back the lock of the last joiner, but not its etcd member.
        let hasJoined = nodes.contains { $0.name == held.name && ($0.isVoter || $0.hasLostMember) }
        let isOld = seen.map { SystemClock.boot() - $0.since > joinLockTimeout } ?? false
        guard hasJoined || isOld else { return held.name }
        try control.releaseReservation()
        seen = nil
        return nil
    }

    func take(for name: String) throws(HostFailure) -> Bool {
        try control.reserve(for: name)
    }

    func release(from name: String) throws(HostFailure) {
        if try control.reservation()?.name == name { try control.releaseReservation() }
    }
}
