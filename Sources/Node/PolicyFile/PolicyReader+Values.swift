import AccessPolicy
import Configuration
import Cryptography
import MeshBase
import MeshNode
import NetAddress
import YAML

/// A name, range or service in a policy file.
struct PolicyWord {
    let text: String
    let location: YAMLLocation

    /// Names are not case-sensitive.
    var name: String { text.lowercased() }
}

// Each function records an error for a value that it cannot use, and returns the rest.
extension PolicyReader {
    mutating func fail(_ location: YAMLLocation, _ message: String, _ fix: String) {
        problems.append(location.problem(message, fix: fix))
    }

    mutating func warn(_ location: YAMLLocation, _ message: String, _ fix: String) {
        warnings.append(location.problem(message, fix: fix))
    }

    // MARK: - Structure

    mutating func entries(of value: YAMLValue?, _ noun: String) -> [YAMLEntry] {
        guard let value, value.content != .null, value.content != .list([]) else { return [] }
        if case .mapping(let entries) = value.content { return entries }
        fail(
            value.location, "\(noun) is \(value.kind)",
            "use KEY: VALUE, with a space after the colon")
        return []
    }

    mutating func items(of value: YAMLValue?, _ noun: String) -> [YAMLValue] {
        guard let value, value.content != .null else { return [] }
        if case .list(let items) = value.content { return items }
        fail(
            value.location, "\(noun) is \(value.kind)", "start each item with a hyphen and a space")
        return []
    }

    /// Returns the values of a mapping's known keys.
    mutating func fields(
        of value: YAMLValue?, _ noun: String, required: [String] = [], optional: [String] = []
    ) -> [String: YAMLValue] {
        let (known, before) = (required + optional, problems.count)
        var fields: [String: YAMLValue] = [:]
        var last = ""
        for entry in entries(of: value, noun) {
            if known.contains(entry.key) {
                (fields[entry.key], last) = (entry.value, entry.key)
                continue
            }
            // In {allow: tcp/80,443}, YAML reads 443 as a key.
            if ["allow", "deny"].contains(last), entry.value.content == .null,
                AccessService.isPortRange(entry.key),
                case .text(let text) = fields[last]?.content
            {
                fields[last]?.content = .text("\(text),\(entry.key)")
                continue
            }
            // In {to: a, b}, YAML reads b as a key without a value.
            let advice =
                entry.value.content == .null && !fields.isEmpty
                ? "write several values as [A, B]" : "use \(known.joined(separator: ", "))"
            fail(
                entry.location, "\(noun) has the unknown key \(shown(entry.key))",
                entry.key == "deny"
                    ? "remove it: whatever no rule allows is denied"
                    : suggestion(for: entry.key.lowercased(), among: known, else: advice))
        }
        guard let value, problems.count == before else { return fields }
        for key in required where fields[key] == nil {
            fail(value.location, "\(noun) has no \(shown(key))", "add that key")
        }
        return fields
    }

    /// Accepts a list, one value, or values separated by commas.
    ///
    /// - Parameter required: the value's key, if the value must not be empty.
    mutating func words(in value: YAMLValue?, required: String? = nil) -> [PolicyWord] {
        guard let value else { return [] }
        let before = problems.count
        var found: [PolicyWord] = []
        switch value.content {
        case .null: break
        case .text(let text):
            found = text.split { $0 == "," || $0.isNewline }
                .map { $0.split(whereSeparator: \.isWhitespace).joined(separator: " ") }
                .filter { !$0.isEmpty }.map { PolicyWord(text: $0, location: value.location) }
        case .list(let items): found = items.flatMap { words(in: $0) }
        case .mapping:
            fail(
                value.location, "the value is a mapping",
                "use a list such as [A, B], or tcp/22 for a port")
        }
        if let required, found.isEmpty, problems.count == before {
            fail(value.location, "\(shown(required)) is empty", "add at least one value")
        }
        return found
    }

    mutating func services(in value: YAMLValue?, required: String? = nil) -> [AccessService] {
        var services: [AccessService] = []
        let words = words(in: value, required: required)
        let hasProtocols = words.contains { $0.name.contains("tcp") || $0.name.contains("udp") }
        // The protocol that the next port on the same line continues, as in tcp/80,443.
        var current: (name: Substring, line: Int?)?
        for word in words {
            var text = word.text
            if !AccessService.isPortRange(text) {
                let name = word.name.prefix { !"/: ".contains($0) }
                current =
                    ["tcp", "udp", "tcp+udp"].contains(name) && name.count < text.count
                    ? (name, word.location.line) : nil
            } else if let current, current.line == word.location.line {
                text = "\(current.name)/\(text)"
            } else if hasProtocols {
                fail(
                    word.location, "the protocol of \(shown(text)) is ambiguous",
                    "write tcp/PORT, udp/PORT or tcp+udp/PORT")
                continue
            }
            do throws(ConfigError) {
                services += try AccessService.services(parsing: text)
            } catch {
                fail(word.location, error.message, error.fix)
            }
        }
        return services
    }

    // MARK: - Names

    mutating func selector(_ word: PolicyWord) -> AccessSelector? {
        if let selector = scope.defined(word.name) { return selector }
        // Earlier releases read these as hostnames.
        if ["all", "any"].contains(word.name), !roster.names.values.contains(word.name) {
            return .everyone
        }
        guard IPPrefix(word.text) == nil else {
            fail(
                word.location, "\(word.text) is an address, not a name",
                "use the machine's name, or name the range under networks")
            return nil
        }
        if isOffline, !roster.names.values.contains(word.name),
            MachineRecord.isValidHostname(word.text)
        {
            warn(
                word.location, "\(shown(word.text)) is assumed to be a machine",
                "check its spelling, or list it in a group")
        }
        return machine(word, "group, network, guest or machine").map(AccessSelector.machine)
    }

    /// Reads the selectors of a role, which only machines can have.
    mutating func machines(in value: YAMLValue?, required: String? = nil) -> [AccessSelector] {
        words(in: value, required: required).compactMap { machineSelector($0) }
    }

    mutating func machineSelector(_ word: PolicyWord) -> AccessSelector? {
        let selector = selector(word)
        switch selector {
        case .network?, .guest?, .internet?:
            fail(word.location, "\(word.name) is not a machine", "list groups or machines here")
            return nil
        case .everyone?, .group?, .machine?, nil: return selector
        }
    }

    /// - Parameter noun: what the word could have been, for the error.
    mutating func machine(_ word: PolicyWord, _ noun: String) -> NodeID? {
        let found: NodeID?
        do throws(ConfigError) {
            found = try scope.machine(word.name)
        } catch {
            fail(word.location, error.message, error.fix)
            return nil
        }
        if found == nil, isOffline, !MachineRecord.isValidHostname(word.text) {
            fail(
                word.location,
                "no \(noun) is named \(shown(word.text)), which is not a valid hostname",
                scope.suggest(
                    word.name, else: "use 1 to 63 letters, digits and hyphens, or a node ID"))
            return nil
        }
        if isOffline { return assumeMachine(word.name, id: found) }
        if let found, found.description != word.name { resolvedNames[word.name] = found.bytes }
        if let found, !scope.isMember(found) {
            warn(
                word.location, "node \(found.short) is not a member",
                "remove it, unless it joins later")
        }
        guard found == nil else { return found }
        // The name of a revoked machine often differs from a member's in only one digit.
        let hint = closestWord(to: word.name, among: scope.knownNames)
            .map { "did you mean \($0)? If not, " }
        fail(
            word.location, "no \(noun) is named \(shown(word.text))",
            scope.guestKeys(named: word.name).isEmpty
                ? "\(hint ?? "")check `edgevpn-swift peers`; remove a machine that you have revoked "
                    + "or forgotten, and use the node ID of one that has not joined yet"
                : "list that guest and its groups under guests")
        return nil
    }

    private mutating func assumeMachine(_ name: String, id known: NodeID?) -> NodeID {
        let id = known ?? NodeID(sha256(Array(name.utf8)))
        if roster.names.updateValue(name, forKey: id.bytes) == nil {
            roster.directory.peers.append(AccessDirectory.Machine(id: id, addresses: []))
        }
        return id
    }
}
