/// A Node that no machine has any more. Local volumes are tied to its name, so a replacement inherits it.
package struct FormerNode: Hashable, Sendable {
    package let name: String
    /// The datastore name of the machine that had it last.
    package let member: String
    package var hasVolumes: Bool
    /// Higher for a Node that was deleted later.
    package var sequence: Int

    package init(name: String, member: String?, hasVolumes: Bool = false, sequence: Int = 0) {
        self.name = name
        self.member = member ?? name
        self.hasVolumes = hasVolumes
        self.sequence = sequence
    }

    /// An adopted Node's name has no digits.
    package static func hostname(of member: String) -> String {
        MemberName(member)?.hostname ?? member
    }
}

extension [FormerNode] {
    /// Selects the Node for a machine: its own, its predecessor's, or that of its hostname. A Node
    /// with volumes goes first, so that a machine which joined too early gets it with a rejoin.
    ///
    /// - Parameter hasUniqueHostname: whether no other live machine has the hostname, which
    ///   otherwise identifies nothing.
    package func inherited(
        by member: String, predecessors: Set<String> = [], hasUniqueHostname: Bool
    ) -> FormerNode? {
        let hostname = FormerNode.hostname(of: member)
        let latest = sorted { ($0.sequence, $0.name) > ($1.sequence, $1.name) }
        var namesakes = latest.filter {
            hasUniqueHostname && FormerNode.hostname(of: $0.member) == hostname
        }
        // A wrong guess would start a database without its files.
        if namesakes.count(where: \.hasVolumes) > 1 { namesakes = [] }
        let candidates =
            latest.filter { $0.member == member }
            + latest.filter { predecessors.contains($0.member) }
            + namesakes
        return candidates.first(where: \.hasVolumes) ?? candidates.first
    }
}
