import MeshBase
import MeshNode
import NetAddress

/// The packet filter rules of other programs, and what they do to our traffic.
///
/// A packet must pass every base chain of a hook, so an accept in our own table cannot override a drop
/// in another. Such chains get an opening, or the operator is told which rule is in the way.
package struct HostFirewall: Sendable {
    private var tables: [FirewallChain.Table: [String: FirewallChain]] = [:]
    private var baseChains: [FirewallChain] = []

    /// The files from which the host loads its rules, by path.
    package var savedRules: [String: String] = [:]

    package init() {}

    mutating func add(_ chain: FirewallChain) {
        tables[chain.table, default: [:]][chain.name] = chain
        if chain.hook != nil { baseChains.append(chain) }
    }

    /// firewalld and ufw rewrite their chains, so the operator must use their commands.
    private func isFirewalld(_ table: FirewallChain.Table) -> Bool {
        table == .nftables(family: "inet", name: "firewalld")
            || tables[table]?["INPUT_ZONES"] != nil
    }

    private func isUFW(_ table: FirewallChain.Table) -> Bool {
        ["ufw-before-input", "ufw6-before-input"].contains { tables[table]?[$0] != nil }
    }

    /// Traces a flow through each base chain that it passes.
    private func traces(
        of flow: Flow, ignoring owned: Set<String> = []
    ) -> [(chain: FirewallChain, trace: FirewallTrace)] {
        baseChains.filter { chain in
            flow.hooks.contains { $0 == chain.hook }
                && (flow.family == nil || chain.family == nil || chain.family == flow.family)
        }.map { chain in
            let trace = FirewallTrace(flow, through: chain, among: tables[chain.table] ?? [:]) {
                owned.contains($0.comment)
            }
            return (chain, trace)
        }
    }

    private func isWanted(_ flow: Flow) -> Bool {
        guard let output = flow.formerOutput else { return true }
        var former = flow
        former.output = output
        return !traces(of: former).contains { $0.trace.isDropped }
    }

    /// The opening for a chain, limited to the flow's family.
    private func opening(for flow: Flow, in chain: FirewallChain) -> Opening {
        var opening = flow.opening
        // nft does not list a family that an address implies, so the rule would not be recognized.
        if let family = flow.family, chain.family == nil, !opening.isForMulticastDNS {
            opening.conditions.insert(.family(family), at: 0)
        }
        return opening
    }

    // MARK: - Openings

    func hasOpenings(named names: [String]) -> Bool {
        let comments = Set(names.map { Opening.commentPrefix + $0 })
        return baseChains.contains { $0.rules.contains { comments.contains($0.comment) } }
    }

    /// Adds the openings that the flows need, and removes all others of ours.
    ///
    /// - Parameter names: of the openings that belong to the caller.
    func changes(for flows: [Flow], owned names: [String], claims: Set<String>) -> [HostChange] {
        let comments = Set(names.map { Opening.commentPrefix + $0 })
        var changes: [HostChange] = []
        var kept: Set<[String]> = []
        for flow in flows where isWanted(flow) {
            for (chain, trace) in traces(of: flow, ignoring: comments)
            where chain.hook != "prerouting" && flow.policy.opens(chain, trace) {
                guard !isFirewalld(chain.table) else {
                    guard flow.subject == nil else { continue }
                    let claim = Journal.firewalldClaim(flow.opening.name)
                    if !claims.contains(claim) { changes.append(.claim(claim)) }
                    if !claims.contains(claim) || trace.isDropped {
                        changes.append(.open(Opening.firewalld("add", name: flow.opening.name)))
                    }
                    continue
                }
                let opening = opening(for: flow, in: chain)
                let present = chain.rules.first {
                    $0.comment == Opening.commentPrefix + opening.name
                        && Set($0.conditions) == Set(opening.conditions)
                }
                if let present {
                    kept.insert(present.deletion)
                } else {
                    changes.append(.open(opening.command(for: chain, isOwn: true)))
                }
            }
        }
        changes += baseChains.flatMap(\.rules)
            .filter { comments.contains($0.comment) && !kept.contains($0.deletion) }
            .map { .close($0.deletion) }
        for name in names
        where claims.contains(Journal.firewalldClaim(name))
            && !flows.contains(where: { $0.opening.name == name })
        {
            let isInFirewalld = name == names.first || name.hasPrefix(Opening.multicastDNSPrefix)
            if isInFirewalld, tables.keys.contains(where: isFirewalld) {
                changes.append(.close(Opening.firewalld("remove", name: name)))
            }
            changes.append(.release(Journal.firewalldClaim(name)))
        }
        var seen: Set<HostChange> = []
        return changes.filter { seen.insert($0).inserted }
    }

    // MARK: - Advice

    /// The shell commands that let an input flow pass; none if no input chain drops it.
    package func remedies(for flow: Flow) -> [FirewallCommand] {
        let traces = traces(of: flow).filter { $0.chain.hook == "input" }
        let dropping = traces.filter(\.trace.isDropped)
        var seen: Set<FirewallCommand> = []
        return (dropping.isEmpty ? traces.filter(\.trace.isPartlyDropped) : dropping)
            .map { remedy(for: flow, in: $0.chain) }.filter { seen.insert($0).inserted }
    }

    /// An input chain that drops multicast DNS.
    struct Drop {
        /// `false` if an earlier rule may accept the packets.
        let isCertain: Bool
        let command: FirewallCommand
    }

    func inputDrops(ofMulticastDNS flow: Flow) -> [Drop] {
        traces(of: flow).filter { $0.chain.hook == "input" && $0.trace.isDropped }.map {
            chain, trace in
            let zone = trace.firewalldZone.map { "--zone=\($0) " } ?? ""
            return Drop(
                isCertain: !trace.isPartlyAccepted,
                command: isFirewalld(chain.table)
                    ? FirewallCommand(firewalld: "\(zone)--add-service=mdns")
                    : remedy(for: flow, in: chain))
        }
    }

    /// The output chains that drop a flow, and that no rule may exempt it from. firewalld drops
    /// outbound traffic only by a policy that the operator wrote, so its chains are left out.
    func outputDrops(of flow: Flow) -> [(chain: FirewallChain, command: FirewallCommand)] {
        traces(of: flow).filter {
            $0.trace.isDropped && !$0.trace.isPartlyAccepted && !isFirewalld($0.chain.table)
        }.map { ($0.chain, remedy(for: flow, in: $0.chain)) }
    }

    /// Whether the table of a chain accepts some of what is sent through this interface in particular.
    func hasRule(forOutput interface: String, near chain: FirewallChain) -> Bool {
        (tables[chain.table] ?? [:]).values.flatMap(\.rules).contains { rule in
            rule.verdict == .accept && rule.conditions.contains(.output([interface]))
                && !rule.comment.hasPrefix(Opening.commentPrefix)
        }
    }

    private func remedy(for flow: Flow, in chain: FirewallChain) -> FirewallCommand {
        if isUFW(chain.table) {
            let line = flow.opening.ufw(isForwarded: flow.isForwarded)
            return FirewallCommand(line, lasting: line)
        }
        if isFirewalld(chain.table) {
            return FirewallCommand(
                firewalld: flow.input.map { "--zone=trusted --change-interface=\($0)" }
                    ?? "--add-port=\(flow.port ?? 0)/udp")
        }
        var opening = opening(for: flow, in: chain)
        if chain.hook == "prerouting", let input = flow.input {
            // The output is not known yet at this hook.
            opening.conditions = [.input([input])]
            if let network = flow.destination { opening.conditions.append(.destination([network])) }
        }
        return FirewallCommand(opening, in: chain, saved: savedRules)
    }

    /// Names each rule that keeps a flow from passing.
    func findings(for flow: Flow) -> [Diagnostic] {
        guard let subject = flow.subject, isWanted(flow) else { return [] }
        return traces(of: flow).compactMap { chain, trace in
            guard trace.isDropped || trace.destinationDrop != nil else {
                return trace.doubtfulRule.map { rule in
                    Diagnostic(
                        .forwardingBlocked, .note,
                        "the firewall may drop \(flow.summary): the node cannot interpret the rule "
                            + "'\(rule.summary)', which \(chain.description) applies",
                        remedy: Remedy(
                            .shell(self.remedy(for: flow, in: chain).line), "if that traffic fails"
                        ).then(.manual("add that to the firewall's configuration"))
                    ).listed(under: subject)
                }
            }
            let rule = trace.isDropped ? trace.dropRule : trace.destinationDrop
            let cause = rule.map { "the rule '\($0.summary)'" } ?? "the default policy"
            let isWhole = trace.isDropped && !trace.isPartlyAccepted
            // Docker 28 protects each container with such a rule in the raw table.
            let isDocker = !trace.isDropped && chain.hook == "prerouting"
            let canOpen = flow.policy == .never && chain.dropsByDefault && !isFirewalld(chain.table)
            var remedy = Remedy(running: [self.remedy(for: flow, in: chain)], nodeCanOpen: canOpen)
            if isFirewalld(chain.table), flow.isFromLAN, let link = flow.input {
                // The trusted zone would open all of the machine's ports to the LAN.
                remedy = Remedy(
                    .manual(
                        "add a permanent firewalld policy that accepts forwarding from the zone of "
                            + "\(link) to that of \(flow.output ?? "")"))
            }
            return Diagnostic(
                .forwardingBlocked, isWhole || isDocker ? .problem : .note,
                "the firewall drops \(isWhole ? "" : "some ")\(flow.summary): "
                    + "\(cause) in \(chain.description)"
                    + (isDocker ? ", which Docker adds for each container" : ""), remedy: remedy
            ).listed(under: subject)
        }
    }
}

extension OpeningPolicy {
    fileprivate func opens(_ chain: FirewallChain, _ trace: FirewallTrace) -> Bool {
        switch self {
        case .never: false
        case .defaultDeny: trace.isDropped && chain.dropsByDefault
        case .anyDrop: trace.isDropped
        case .possibleDrop: trace.isDropped || trace.isPartlyDropped
        }
    }
}

extension Flow {
    fileprivate var summary: String {
        guard let output else {
            return subject == .pods
                ? "packets from pods to port \(port ?? 0)" : "DNS queries from the mesh"
        }
        let target = destination.map { "\($0)" } ?? output
        return "\(isReply ? "replies" : "packets") forwarded from \(input ?? "") to \(target)"
    }
}

extension FirewallRule {
    /// Without counters, which would make the same finding look new each time.
    fileprivate var summary: String {
        var words = text.split(separator: " ")[...]
        guard let index = words.firstIndex(of: "counter") else { return text }
        words = words[..<index] + words[index...].dropFirst(5)
        return words.joined(separator: " ")
    }
}
