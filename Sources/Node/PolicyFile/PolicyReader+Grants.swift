import AccessPolicy
import Configuration
import MeshNode
import YAML

/// Grants, settings and Kubernetes Services.
extension PolicyReader {
    mutating func grant(_ item: YAMLValue) -> PolicyGrant {
        let fields = fields(of: item, "a grant", required: ["from", "to", "allow"])
        var access: MachineAccess = []
        for word in words(in: fields["allow"], required: "allow") {
            if let named = MachineAccess(name: word.name) {
                access.formUnion(named)
            } else {
                fail(
                    word.location, "\(shown(word.text)) cannot be granted",
                    "use read, write, kubectl or backup")
            }
        }
        return PolicyGrant(
            from: machines(in: fields["from"], required: "from"),
            to: machines(in: fields["to"], required: "to"), access: access)
    }

    mutating func settings(_ group: YAMLEntry) -> [PolicySetting] {
        guard let target = machineSelector(PolicyWord(text: group.key, location: group.location))
        else { return [] }
        return entries(of: group.value, "a group's settings").compactMap { entry in
            guard let option = NodeOption(rawValue: entry.key.lowercased()),
                option.isSettableByPolicy
            else {
                let known = NodeOption.allCases.filter(\.isSettableByPolicy).map(\.rawValue)
                let fix: String =
                    switch NodeOption(rawValue: entry.key.lowercased())?.authority {
                    case .remoteCommand: "use `edgevpn-swift set --on MACHINE`"
                    case .some: "set it in each machine's configuration file"
                    case nil:
                        suggestion(
                            for: entry.key, among: known,
                            else: "use one of \(known.joined(separator: ", "))")
                    }
                fail(entry.location, "a policy cannot set \(shown(entry.key))", fix)
                return nil
            }
            let values = words(in: entry.value, required: entry.key).map(\.text)
            for problem in option.problems(inPolicyValues: values) where !values.isEmpty {
                fail(entry.location, problem.message, problem.fix)
            }
            if values.contains(where: { $0.utf8.count > PolicySetting.valueLimit }) {
                fail(
                    entry.location, "a value of \(option.rawValue) is too long",
                    "use at most \(PolicySetting.valueLimit) bytes")
            }
            return PolicySetting(target: target, option: option.rawValue, values: values)
        }
    }

    mutating func service(_ word: PolicyWord) -> AccessSelector? {
        if let selector = AccessSelector(service: word.name),
            word.name.utf8.count <= PolicyLimits.nameLength
        {
            return selector
        }
        fail(
            word.location, "\(shown(word.text)) is not a valid name for Services",
            "use svc/NAMESPACE/NAME, svc/NAMESPACE/*, svc/* or \(AccessSelector.clusterIPs), with "
                + "at most \(PolicyLimits.nameLength) characters")
        return nil
    }
}

extension AccessSelector {
    init?(service name: String) {
        let parts = name.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
        let isNamed =
            parts.count == 3
            && parts.dropLast(parts.last == "*" ? 1 : 0).allSatisfy(MachineRecord.isValidHostname)
        guard name.hasPrefix(Self.servicePrefix),
            isNamed || ["svc/*", Self.clusterIPs].contains(name)
        else { return nil }
        self = .network(name)
    }
}
