/// Finds the iptables rules of kube-proxy, the network policy controller, flannel and CNI plugins.
package enum PodFirewall {
    /// Returns input for `iptables-restore --noflush` that removes those rules and touches no others.
    ///
    /// - Parameters:
    ///   - saved: the output of `iptables-save`.
    ///   - network: the name of the pods' CNI network. Podman and nerdctl use the same plugins, so the
    ///     rules of other networks stay, and so do the chains that they share.
    /// - Returns: `nil` if there is nothing to remove.
    package static func removal(from saved: String, network: String) -> String? {
        let lines = saved.split(separator: "\n")
        let isShared = lines.contains { line in cniNetwork(of: line).map { $0 != network } ?? false
        }
        let script = lines.split(separator: "COMMIT").flatMap { table in
            removal(fromTable: table, network: network, keepsSharedChains: isShared)
        }
        return script.isEmpty ? nil : script.joined(separator: "\n") + "\n"
    }

    private static func removal(
        fromTable lines: ArraySlice<Substring>, network: String, keepsSharedChains: Bool
    ) -> [String] {
        let rules = lines.filter { $0.hasPrefix("-A ") }
        let podChains = Set(rules.filter { cniNetwork(of: $0) == network }.compactMap(target))
        let chains = lines.filter { $0.hasPrefix(":") }
            .map { $0.dropFirst().prefix { $0 != " " } }
            .filter { chain in
                if chain.hasPrefix("CNI-") {
                    return !keepsSharedChains || podChains.contains(chain)
                }
                return chain.hasPrefix("KUBE-") || chain.hasPrefix("FLANNEL-")
            }
        let removed = Set(chains)
        let deletions = rules.filter { rule in
            guard !removed.contains(rule.dropFirst(3).prefix { $0 != " " }) else { return false }
            return target(of: rule).map { removed.contains($0) } ?? false
                || ownComments.contains { rule.contains("--comment \"" + $0) }
        }
        guard let table = lines.first(where: { $0.hasPrefix("*") }),
            !chains.isEmpty || !deletions.isEmpty
        else { return [] }
        var script = [String(table)]
        script += deletions.map { "-D" + String($0.dropFirst(2)) }
        script += chains.map { "-F \($0)" }
        script += chains.map { "-X \($0)" }
        return script + ["COMMIT"]
    }

    /// The comments of rules in built-in chains that jump to none of the removed chains.
    private static let ownComments = [
        "flanneld ", "KUBE-ROUTER ", "rule to explicitly ACCEPT traffic that compl",
    ]

    private static func target(of rule: Substring) -> Substring? {
        let words = rule.split(separator: " ")
        return zip(words, words.dropFirst()).reversed().first { $0.0 == "-j" || $0.0 == "-g" }?.1
    }

    /// CNI plugins label their rules: `--comment "dnat name: \"cbr0\" id: \"...\""`.
    private static func cniNetwork(of rule: Substring) -> String? {
        guard rule.contains("CNI-"), let label = rule.firstRange(of: "name: \\\"") else {
            return nil
        }
        return String(rule[label.upperBound...].prefix { $0 != "\\" })
    }
}
