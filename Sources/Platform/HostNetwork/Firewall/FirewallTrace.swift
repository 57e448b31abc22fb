/// Follows a flow through a base chain and the chains that it jumps to.
struct FirewallTrace {
    /// Whether the packets that no narrower rule accepted are dropped.
    private(set) var isDropped: Bool = false
    /// The rule that drops them; `nil` if it is the chain's policy.
    private(set) var dropRule: FirewallRule?
    /// Whether a rule accepts a part of the flow before that.
    private(set) var isPartlyAccepted: Bool = false
    /// Whether a rule may drop a part of the flow.
    private(set) var isPartlyDropped: Bool = false
    /// The first rule that drops all traffic to some of the flow's destinations.
    private(set) var destinationDrop: FirewallRule?
    /// The first rule that would drop the whole flow, or not, depending on what cannot be parsed.
    private(set) var doubtfulRule: FirewallRule?

    private let flow: Flow
    private let chains: [String: FirewallChain]
    private let ignores: (FirewallRule) -> Bool
    /// A second visit has the same result as the first, so each rule is read at most twice.
    private var visited: [Bool: Set<String>] = [:]

    /// - Parameter chains: all chains of the base chain's table, by name.
    init(
        _ flow: Flow, through base: FirewallChain, among chains: [String: FirewallChain],
        ignoring ignores: @escaping (FirewallRule) -> Bool
    ) {
        self.flow = flow
        self.chains = chains
        self.ignores = ignores
        if !trace(base.name, isCertain: true) { isDropped = base.dropsByDefault }
    }

    /// The zone of firewalld that the whole flow enters. Its chain is `filter_IN_ZONE` in nftables and
    /// `IN_ZONE` in iptables, and the names of its other chains are longer.
    var firewalldZone: String? {
        let zones = (visited[true] ?? []).compactMap { name in
            ["filter_IN_", "IN_"].first(where: name.hasPrefix).map { name.dropFirst($0.count) }
        }
        return zones.filter { !$0.hasPrefix("policy_") && !$0.hasPrefix("allow-host-ipv6") }.min()
            .map(String.init)
    }

    /// Returns whether the chain decided about the rest of the flow.
    ///
    /// - Parameter isCertain: whether the whole flow enters the chain.
    private mutating func trace(_ name: String, isCertain: Bool) -> Bool {
        guard visited[isCertain, default: []].insert(name).inserted else { return false }
        for rule in chains[name]?.rules ?? [] where !ignores(rule) {
            let share = rule.conditions.map { $0.share(of: flow) }.min() ?? .all
            guard share != .none, let verdict = rule.verdict else { continue }
            let isWhole = isCertain && share == .all
            if isCertain, !isWhole || verdict == .unknown, doubtfulRule == nil,
                mayDropEverything(rule), !isKubernetes(name)
            {
                doubtfulRule = rule
            }
            switch verdict {
            case .unknown: isPartlyDropped = true
            case .accept:
                if isWhole { return true }
                isPartlyAccepted = true
            case .drop:
                if isWhole {
                    (isDropped, dropRule) = (true, rule)
                    return true
                }
                isPartlyDropped = true
                if isCertain, destinationDrop == nil, selectsDestination(rule) {
                    destinationDrop = rule
                }
            case .jump(let target):
                if trace(target, isCertain: isWhole) { return true }
            case .goto(let target):
                if trace(target, isCertain: isWhole) { return true }
                if share == .all { return false }
            case .return:
                if share == .all { return false }
                isPartlyAccepted = true
            }
        }
        return false
    }

    private func mayDropEverything(_ rule: FirewallRule) -> Bool {
        guard rule.conditions.allSatisfy({ $0.isUnknown || $0.share(of: flow) == .all }) else {
            return false
        }
        switch rule.verdict {
        case .drop, .unknown: return true
        case .jump(let target), .goto(let target):
            // Only one level, because chains may jump to each other.
            let rules = chains[target]?.rules.prefix { $0.verdict != .accept } ?? []
            return rules.contains { $0.verdict == .drop && $0.conditions.isEmpty }
        case .accept, .return, nil: return false
        }
    }

    /// kube-proxy and the CNI plugins drop only what the cluster's Services and policies ask for.
    private func isKubernetes(_ chain: String) -> Bool {
        if case .nftables(_, "kube-proxy")? = chains[chain]?.table { return true }
        return ["KUBE-", "cali-", "CILIUM_"].contains(where: chain.hasPrefix)
    }

    private func selectsDestination(_ rule: FirewallRule) -> Bool {
        flow.destination != nil
            && rule.conditions.allSatisfy { condition in
                if case .destination = condition { true } else { condition.share(of: flow) == .all }
            }
    }
}
