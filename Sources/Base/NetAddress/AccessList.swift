/// A list of allowed and denied prefixes. The longest match wins, and deny wins a tie. An empty
/// list denies everything.
package struct AccessList: Hashable, Sendable {
    private let allowed: [IPPrefix]
    private let denied: [IPPrefix]

    package init(allowed: [IPPrefix] = [], denied: [IPPrefix] = []) {
        let allowed = Set(allowed).sorted()
        self.allowed = allowed
        // Denied prefixes outside every allowed prefix have no effect.
        self.denied = Set(denied).filter { part in
            allowed.contains { $0.length <= part.length && $0.overlaps(part) }
        }.sorted()
    }

    package func allows(_ address: IPAddress) -> Bool {
        guard let best = longest(of: allowed, at: address) else { return false }
        return best > longest(of: denied, at: address) ?? -1
    }

    private func longest(of prefixes: [IPPrefix], at address: IPAddress) -> Int? {
        var longest: Int?
        for prefix in prefixes where prefix.contains(address) {
            longest = max(longest ?? 0, prefix.length)
        }
        return longest
    }
}
