/// A copy of a state machine, for tests that rejected input changes nothing.
///
/// Snapshots are compared by reflection, so a new property is covered without further work. Objects
/// are not copied, so a change inside one is not detected.
package struct StateSnapshot: Equatable, @unchecked Sendable {
    private let value: Any

    package init(_ value: Any) { self.value = value }

    /// Returns the paths of the properties that differ.
    package func changes(since earlier: StateSnapshot) -> [String] {
        differences(earlier.value, value, at: "\(type(of: value))")
    }

    package static func == (left: StateSnapshot, right: StateSnapshot) -> Bool {
        left.changes(since: right).isEmpty
    }
}

/// The counters, clocks, caches and rate limits that rejected input may change.
private let ignoredProperties: Set<String> = [
    "Attempt.spoofedReplies", "LeaseManager.latest", "LedgerState.cachedRoot",
    "Node.context", "Node.inputs", "Node.overhead",
    "PathFinder.lastTimeout", "Resolver.counters", "TunnelDevice.load",
]

private func differences(_ old: Any, _ new: Any, at path: String) -> [String] {
    let isEqual = (old as? any Equatable)?.equals(new)
    guard isEqual != true else { return [] }
    let (before, after) = (parts(of: old), parts(of: new))
    guard before.keys == after.keys else { return [path] }
    guard !before.isEmpty else { return isEqual == nil && "\(old)" == "\(new)" ? [] : [path] }
    return before.flatMap { name, part -> [String] in
        guard let other = after[name], !haveSameBits(part, other),
            !ignoredProperties.contains("\(type(of: old)).\(name)")
        else { return [] }
        return differences(part, other, at: "\(path).\(name)")
    }.sorted()
}

/// Reflection is slow, and collections that were not written still share their storage.
private func haveSameBits<Value>(_ old: Value, _ new: Any) -> Bool {
    guard let new = new as? Value else { return false }
    return withUnsafeBytes(of: old) { old in withUnsafeBytes(of: new) { old.elementsEqual($0) } }
}

/// Returns properties by name, a dictionary's values by key, and other elements by position.
private func parts(of value: Any) -> [AnyHashable: Any] {
    let mirror = Mirror(reflecting: value)
    if mirror.displayStyle == .dictionary, let entries = value as? [AnyHashable: Any] {
        return entries
    }
    return Dictionary(
        uniqueKeysWithValues: mirror.children.enumerated().map { ($1.label ?? "\($0)", $1.value) })
}

extension Equatable {
    fileprivate func equals(_ other: Any) -> Bool { self == other as? Self }
}
