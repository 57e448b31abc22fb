import MeshBase
import NetAddress

/// A table of nftables. Its chains are base chains that accept by default.
package struct NFTable: Hashable, Sendable {
    /// The raw values are `NFPROTO_*` of <linux/netfilter.h>.
    package enum Family: UInt8, Sendable {
        case inet = 1
        case ip = 2
        case ip6 = 10

        package init(_ family: IPFamily) { self = family == .ipv4 ? .ip : .ip6 }
    }

    package struct Name: Hashable, Sendable, CustomStringConvertible {
        package let family: Family
        package let table: String

        package init(_ family: Family, _ table: String) {
            (self.family, self.table) = (family, table)
        }

        package var description: String { "\(family) \(table)" }
    }

    package struct Chain: Hashable, Sendable {
        package enum Kind: String, Sendable {
            case filter, nat
        }

        /// The raw values are `NF_INET_*` of <linux/netfilter.h>.
        package enum Hook: UInt32, Sendable {
            case prerouting, input, forward, output, postrouting
        }

        package let name: String
        package let kind: Kind
        package let hook: Hook
        package let priority: Int32
        package fileprivate(set) var rules: [NFRule]

        /// Repeats the rules for each family, and omits those that can match no packet.
        package init(
            _ name: String, _ kind: Kind = .filter, hook: Hook, priority: Int32,
            for families: [IPFamily], _ rules: [[NFRule.Statement]]
        ) {
            (self.name, self.kind, self.hook, self.priority) = (name, kind, hook, priority)
            self.rules = families.flatMap { family in rules.compactMap { NFRule(family, $0) } }
        }
    }

    /// Enough of a table to detect any edit. Each of our rules has a digest of its table as its
    /// comment, and the kernel can only replace a rule as a whole.
    package struct Outline: Hashable, Sendable {
        /// `false` if the table is dormant, or if a chain does not accept by default.
        package var hasDefaults: Bool = true
        /// The comments of each chain's rules.
        package var comments: [String: [String]] = [:]
    }

    package let name: Name
    package let chains: [Chain]
    /// A fingerprint of the requests that create the table.
    package private(set) var digest: String = ""

    /// Omits the chains without rules.
    package init(_ family: Family, _ table: String, _ chains: [Chain]) {
        name = Name(family, table)
        self.chains = chains.filter { !$0.rules.isEmpty }
        var (transaction, fingerprint) = (NFTransaction(), Fingerprint())
        transaction.add(self, comment: "")
        for request in transaction.requests { fingerprint.mix(request.payload) }
        digest = String(fingerprint.value, radix: 16)
    }

    /// The table with each rule replaced, or omitted for `nil`.
    package func replacingRules(_ transform: (NFRule) -> NFRule?) -> NFTable {
        var chains = chains
        for index in chains.indices {
            chains[index].rules = chains[index].rules.compactMap(transform)
        }
        return NFTable(name.family, name.table, chains)
    }

    /// What the kernel reports for this table while it is unchanged.
    package var outline: Outline {
        Outline(comments: Dictionary(chains.map { ($0.name, $0.rules.map { _ in digest }) }) { $1 })
    }
}
