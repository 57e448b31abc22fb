/// Whether some of a group's members are more than half of it. No other cluster code does this
/// arithmetic.
package struct Majority: Hashable, Sendable {
    package let count: Int
    package let total: Int

    package init(_ count: Int, of total: Int) {
        self.count = count
        self.total = total
    }

    package var required: Int { total / 2 + 1 }

    package var isMet: Bool { count >= required }
}
