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
    "Node.context", "Node.derivedAt", "Node.inputs", "Node.overhead",
    "PathFinder.lastTimeout", "Resolver.counters", "TunnelDevice.load",
]

private func differences(_ old: Any, _ new: Any, at path: String) -> [String] {
    let isEqual = (old as? any Equatable)?.equals(new)
    guard isEqual != true else { return [] }
    guard let parts = pairParts(old, new) else { return [path] }
    guard !parts.isEmpty else { return isEqual == nil && "\(old)" == "\(new)" ? [] : [path] }
    return parts.flatMap { part -> [String] in
        guard !haveSameBits(part.old, part.new),
            !ignoredProperties.contains("\(type(of: old)).\(part.name)")
        else { return [] }
        return differences(part.old, part.new, at: "\(path).\(part.name)")
    }.sorted()
}

/// Reflection is slow, and collections that were not written still share their storage.
private func haveSameBits<Value>(_ old: Value, _ new: Any) -> Bool {
    guard let new = new as? Value else { return false }
    return withUnsafeBytes(of: old) { old in withUnsafeBytes(of: new) { old.elementsEqual($0) } }
}

private typealias Part = (name: String, old: Any, new: Any)

/// Pairs a dictionary's values by key, and other parts by position. Returns `nil` if the keys, the
/// labels or the counts differ.
private func pairParts(_ old: Any, _ new: Any) -> [Part]? {
    let (before, after) = (Mirror(reflecting: old), Mirror(reflecting: new))
    guard before.children.count == after.children.count else { return nil }
    let parts: [Part]
    if before.displayStyle == .dictionary, let old = old as? [AnyHashable: Any],
        let new = new as? [AnyHashable: Any]
    {
        parts = old.compactMap { key, value in new[key].map { ("\(key)", value, $0) } }
    } else {
        parts = zip(Array(before.children).enumerated(), Array(after.children)).compactMap {
            old, new in
            old.element.label == new.label
                ? (new.label ?? "\(old.offset)", old.element.value, new.value) : nil
        }
    }
    return parts.count == before.children.count ? parts : nil
}

extension Equatable {
    fileprivate func equals(_ other: Any) -> Bool { self == other as? Self }
}
