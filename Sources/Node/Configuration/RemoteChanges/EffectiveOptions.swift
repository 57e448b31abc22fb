import MeshBase
import MeshNode
import NetAddress

/// Derives the options that a node uses from those that are set on the machine.
///
/// 1. The policy's settings fill in the options that the machine does not set.
/// 2. What a revoked machine has added to `trusted-network` is removed.
/// 3. While the node is cut off, the fallback replaces unproven remote changes.
package struct EffectiveOptions: Sendable {
    /// The result of step 1, to which an ``OptionHistory`` refers.
    package private(set) var configured: ResolvedOptions
    package private(set) var resolved: ResolvedOptions
    /// Each value that is not used as it was set, or whose author was revoked.
    package private(set) var findings: [Diagnostic] = []
    private var sources: ConfigSources

    /// Takes step 1.
    ///
    /// - Parameter own: the result of `sources`.
    package init(_ own: ResolvedOptions, from sources: ConfigSources, policy: [String: [String]]) {
        (configured, resolved, self.sources) = (own, own, sources)
        for option in NodeOption.allCases where option.isSettableByPolicy {
            if let values = policy[option.rawValue] { addPolicy(option, values) }
        }
        for name in policy.keys.sorted()
        where NodeOption(rawValue: name)?.isSettableByPolicy != true {
            findings.append(
                Diagnostic(
                    .policySettingIgnored, .note,
                    "this release ignores the policy's setting \(quoted(name))",
                    remedy: Remedy(.manual("upgrade this node"))))
        }
        configured = resolved
    }

    /// Takes steps 2 and 3.
    package func applying(_ history: OptionHistory, usesFallback: Bool) -> EffectiveOptions {
        var result = self
        let fallback = usesFallback ? history.fallback(for: configured) : [:]
        for option in NodeOption.allCases {
            let author = history.author(of: option, in: configured)
            if let author, author.isRevoked { result.distrust(option, changedBy: author) }
            if let values = fallback[option] { result.fallBack(option, to: values, after: author) }
        }
        return result
    }

    private mutating func addPolicy(_ option: NodeOption, _ values: [String]) {
        let name = option.rawValue
        if let own = resolved.settings[option],
            DaemonOptions(option, own.values) != DaemonOptions(option, values)
        {
            let removal: Remedy.Action =
                own.source == .set
                ? .local(.unset(name)) : .manual("remove it from \(own.location)")
            findings.append(
                Diagnostic(
                    .policySettingIgnored, .note,
                    "this machine's own \(name) (\(own.summary)) overrides the policy's setting",
                    remedy: Remedy(removal, "if this machine should follow the policy")))
        }
        guard let problem = attempt({ $0.policy[name] = values }) else { return }
        findings.append(
            Diagnostic(
                .policySettingIgnored, .problem,
                "the policy's setting of \(name) is ignored: \(problem.message)",
                remedy: Remedy(.manual(problem.fix))))
    }

    /// Other values stay, because removing them could strand the machine or lift its kill switch.
    private mutating func distrust(_ option: NodeOption, changedBy author: OptionHistory.Author) {
        let setting = configured.settings[option]
        var text =
            "the revoked machine \(author.label) has changed \(option.rawValue), which is now \(setting?.summary ?? "its default")"
        if option == .trustedNetwork, setting?.source == .set {
            var others = sources
            others.stored = StoredOptions()
            let own = DaemonOptions(option, others.settings[option]?.values ?? []).trustedNetworks
            let set = configured.options.trustedNetworks
            let common = (own.filter(set.cover) + set.filter(own.cover)).compacted
            override(option, with: common.map(\.description), because: "revoked author")
            text +=
                "; only networks that the configuration or the policy also lists are still trusted"
        }
        findings.append(
            Diagnostic(
                .optionAuthorRevoked, text,
                remedy: Remedy(.local(.unset(option.rawValue)))
                    .or(.manual("set the value again"), "if you want to keep it")))
    }

    private mutating func fallBack(
        _ option: NodeOption, to values: [String], after author: OptionHistory.Author?
    ) {
        guard override(option, with: values, because: "fallback") else { return }
        let used = values.isEmpty ? "the default" : values.joined(separator: ", ")
        let isFromPolicy = author == nil || configured.settings[option]?.source == .policy
        let correction =
            isFromPolicy
            ? "correct the policy's setting" : "set \(option.rawValue) to a value that works"
        let remedy = Remedy(.manual(correction))
            .or(.run(.reload, on: .thisMachine), "if the changed value should work now")
        findings.append(
            Diagnostic(
                .optionFallback,
                "this node was cut off after \(author?.label ?? "the access policy") changed "
                    + "\(option.rawValue), so it has fallen back to \(used)", remedy: remedy))
    }

    /// Returns whether the values are valid together with the other options.
    @discardableResult
    private mutating func override(
        _ option: NodeOption, with values: [String], because reason: String
    ) -> Bool {
        attempt {
            $0.overrides[option] = Setting(
                option: option, values: values, source: .override, path: reason)
        } == nil
    }

    /// Keeps an edit of the sources, or returns why it is invalid.
    private mutating func attempt(_ edit: (inout ConfigSources) -> Void) -> ConfigError? {
        var next = sources
        edit(&next)
        do throws(ConfigErrors) {
            (resolved, sources) = (try resolved.resolving(next), next)
            return nil
        } catch {
            return error.problems.first
        }
    }
}
