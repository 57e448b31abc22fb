import LinuxIO
import MeshBase
import NetAddress

/// Adapts the plan to a kernel that lacks features. A role that needs one is left out as a whole,
/// because a part of it would do harm. The tables that protect the host work without any.
extension DesiredState {
    /// Returns whether the kernel has the features. If not, it reports their options.
    ///
    /// - Parameter consequence: what does not work, as a clause.
    /// - Parameter alternative: how to do without the role.
    mutating func supports(
        _ features: Set<KernelFeature>, else consequence: String, _ level: Diagnostic.Level,
        under section: FindingCode.Section, alternative: Remedy = Remedy()
    ) -> Bool {
        usedFeatures.formUnion(features)
        let options = features.intersection(missingFeatures).sorted().map(\.option)
        guard !options.isEmpty else { return true }
        let remedy = alternative.or(
            Remedy(.manual("install a kernel or modules with these options")).then(.restartNode()))
        unsupported.append(
            Diagnostic(
                .kernelFeatureMissing, level,
                "\(consequence), because the kernel lacks \(options.joined(separator: ", "))",
                remedy: level == .detail ? Remedy() : remedy
            ).listed(under: section))
        return false
    }

    /// Lists the local addresses where the kernel cannot look them up, and omits the rules that need
    /// connection tracking. Those that remain at this point only accept or mark packets.
    mutating func adaptTables(to host: HostState) {
        guard !tables.isEmpty else { return }
        // The plans have already avoided these two.
        let features = missingFeatures.intersection([.connectionTracking, .inetTables])
            .union(tables.flatMap(\.features))
        guard
            !supports(
                features, else: "the node uses simpler firewall rules", .detail, under: .firewall)
        else { return }
        let local =
            (host.links.flatMap(\.addresses) + intent.addresses).map { IPPrefix(host: $0.ip) }
            + prefixes("127.0.0.0/8 ::1")
        let missing = missingFeatures
        tables = tables.map { table in
            table.replacingRules { rule in
                let statements = rule.statements.map { statement -> NFRule.Statement in
                    guard missing.contains(.fib),
                        case .localAddress(let side, let isNegated) = statement
                    else { return statement }
                    return .address(side, local, isNegated: isNegated)
                }
                let isSupported = missing.isDisjoint(with: statements.flatMap(\.features))
                return isSupported ? NFRule(rule.family, statements) : nil
            }
        }
    }
}

extension ForwardingIntent {
    var isRouter: Bool { offersExit || !subnets.isEmpty }

    /// What the role of a subnet router or an exit node needs.
    var features: Set<KernelFeature> {
        if offersExit || masquerades { return [.connectionTracking, .nat, .masquerading] }
        return subnets.contains(where: \.isMapped)
            ? [.connectionTracking, .nat] : [.connectionTracking]
    }
}
