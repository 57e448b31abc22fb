/// The version changes that K3s, Kubernetes and etcd support.
extension K3sVersion {
    /// The minor version, the patch version and the number after `+k3s`.
    private var release: [Int] {
        let patch = text.split(separator: ".").dropFirst(2).first?.prefix(while: \.isNumber)
        let revision = text.split(separator: "+k3s").dropFirst().first?.prefix(while: \.isNumber)
        return [minor, Int(patch ?? "") ?? 0, Int(revision ?? "") ?? 0]
    }

    func isAtLeast(_ other: Int...) -> Bool { !release.lexicographicallyPrecedes(other) }

    /// The minor version of the embedded etcd 3, which `k3s --version` does not print.
    var etcdMinor: Int {
        isAtLeast(37) ? 7 : isAtLeast(33, 11) ? 6 : isAtLeast(22) ? 5 : 4
    }

    /// The newest minor version whose etcd is known.
    private static let lastKnownMinor: Int = 37

    /// Returns why a rolling change to `next` is not supported, or `nil` if it is.
    package func objection(to next: K3sVersion) -> String? {
        if next.major != major { return "\(next.text) has a different major version than \(text)" }
        if next.minor < minor {
            return "\(next.text) is older than \(text) and may be unable to read its datastore"
        }
        if next.minor > minor + 1 {
            return "Kubernetes must be upgraded from \(text) one minor version at a time"
        }
        return K3sPrecondition.objection(to: next, whileServerRuns: self)
    }

    /// Whether `next` cannot open this version's data, so that only a snapshot leads back to it.
    package func needsSnapshot(toReturnTo next: K3sVersion) -> Bool {
        next.etcdMinor < etcdMinor || minor > max(next.minor, Self.lastKnownMinor)
    }

    /// Whether `next` skips a minor version of etcd, whose members then reject each other.
    package func skipsEtcdVersion(to next: K3sVersion) -> Bool { next.etcdMinor > etcdMinor + 1 }
}
