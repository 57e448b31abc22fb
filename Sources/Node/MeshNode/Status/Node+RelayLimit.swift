import MeshBase

/// Reports a relay's bandwidth limit on the relay, and on the machines whose traffic it carries.
extension Node {
    /// How long a relay publishes that it has reached its limit.
    private static let relayLimitMemory: Duration = .seconds(3_600)

    private var hasDroppedRecently: Bool {
        reachability.relayDroppedAt.map { context.now.boot - $0 < Self.relayLimitMemory } ?? false
    }

    mutating func noteRelayDrops() {
        if !hasDroppedRecently {
            logRelayLimit(of: id)
            stale.insert(.ownFacts)
        }
        reachability.relayDroppedAt = context.now.boot
    }

    /// - Parameter facts: this node's facts. They are published again with every search for members.
    func describeRelayLimit(in facts: inout MachineFacts) {
        facts.hasReachedRelayLimit = hasDroppedRecently
        if facts.encoded.count > MachineFacts.encodedLimit { facts.hasReachedRelayLimit = false }
    }

    mutating func relayLimitChanged(_ change: MemberChange) {
        if change.before?.facts.hasReachedRelayLimit == false,
            change.after?.facts.hasReachedRelayLimit == true,
            reachability.paths.selectedRelays.contains(change.id)
        {
            logRelayLimit(of: change.id)
        }
    }

    var relayLimitFindings: [Diagnostic] {
        let others = reachability.paths.selectedRelays.filter {
            members[$0]?.facts.hasReachedRelayLimit == true
        }
        return ((hasDroppedRecently ? [id] : []) + others.sorted()).map {
            Diagnostic(.relayLimitReached, relayLimitText($0), remedy: relayLimitRemedy($0))
        }
    }

    private mutating func logRelayLimit(of relay: NodeID) {
        context.log(.notice, "\(relayLimitText(relay)); \(relayLimitRemedy(relay).text)")
    }

    private func relayLimitText(_ relay: NodeID) -> String {
        relay == id
            ? "this machine has dropped relayed packets at its bandwidth limit"
            : "\(relayName(relay)) relays this machine's traffic, and has dropped packets at its bandwidth limit"
    }

    private func relayLimitRemedy(_ relay: NodeID) -> Remedy {
        let machine = Remedy.Machine(relay, name: relayName(relay))
        return Remedy(.set("relay", "unlimited", on: .machine(machine)))
            .or(.manual("set a higher limit there"))
    }

    private func relayName(_ relay: NodeID) -> String {
        relay == id ? "this machine" : hostnames[relay] ?? relay.short
    }
}

extension MachineFacts {
    fileprivate var hasReachedRelayLimit: Bool {
        get { self[.relayLimitReached] != nil }
        set { self[.relayLimitReached] = newValue ? [] : nil }
    }
}
