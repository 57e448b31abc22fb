extension IPPrefix {
    package var family: IPFamily { IPFamily(address) }
}

extension [IPPrefix] {
    package func only(_ family: IPFamily) -> [IPPrefix] { filter { $0.family == family } }

    /// Whether one of these prefixes covers `network`.
    package func cover(_ network: IPPrefix) -> Bool { contains { $0.covers(network) } }

    /// The same addresses, sorted and without overlaps.
    package var compacted: [IPPrefix] {
        sorted().reduce(into: []) { kept, next in
            if kept.last?.covers(next) != true { kept.append(next) }
        }
    }
}
