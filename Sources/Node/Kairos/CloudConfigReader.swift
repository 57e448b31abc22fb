import Configuration
import MeshBase
import YAML

/// Looks up values by key path, and collects errors.
struct CloudConfigReader {
    let root: YAMLValue?
    var problems: [ConfigError] = []

    // MARK: - Sections

    mutating func mesh() -> CloudConfig.Mesh? {
        guard value("p2p") != nil else { return nil }
        return CloudConfig.Mesh(
            networkToken: secret("p2p.network_token"), networkID: text("p2p.network_id"),
            role: text("p2p.role"), dns: bool("p2p.dns"),
            logLevel: text("p2p.loglevel") ?? text("p2p.logLevel"),
            minimumNodes: number("p2p.minimum_nodes"), disablesDHT: bool("p2p.disable_dht"),
            createsVPN: bool("p2p.vpn.create"), usesVPN: bool("p2p.vpn.use"),
            environment: texts("p2p.vpn.env"), isAutomatic: enabled("p2p.auto"),
            isHighlyAvailable: enabled("p2p.auto.ha"),
            additionalMasters: number("p2p.auto.ha.master_nodes"),
            externalDatabase: secret("p2p.auto.ha.external_db"),
            keys: keysInUse(below: "p2p") + keysInUse(below: "p2p.auto.ha"))
    }

    mutating func distribution(_ name: String) -> CloudConfig.Distribution {
        CloudConfig.Distribution(
            isEnabled: bool("\(name).enabled")?.value ?? false, arguments: list("\(name).args"),
            environment: texts("\(name).env"),
            hasEmbeddedRegistry: bool("\(name).embedded_registry")?.value ?? false,
            keys: keysInUse(below: name))
    }

    /// Returns the keys of a section that are set to something other than `false` or an empty value.
    func keysInUse(below path: String) -> [Located<String>] {
        guard case .mapping(let entries) = found(path)?.content else { return [] }
        return entries.filter { entry in
            guard CloudConfig.keys[path]?.contains(entry.key) ?? true else { return false }
            return switch entry.value.content {
            case .null: false
            case .text(let text): !text.isEmpty && parseBoolean(text) != false
            case .list(let items): !items.isEmpty
            case .mapping(let entries): !entries.isEmpty
            }
        }.map { Located(value: $0.key, path: "\(path).\($0.key)", location: $0.location) }
    }

    /// Returns a warning for each unknown key, and whether the key may be meant to shape the cluster.
    func unknownKeys() -> [(warning: ConfigError, shapesCluster: Bool)] {
        CloudConfig.keys.keys.sorted().flatMap {
            path -> [(warning: ConfigError, shapesCluster: Bool)] in
            guard let known = CloudConfig.keys[path],
                case .mapping(let entries) = found(path)?.content
            else { return [] }
            return entries.filter { !known.contains($0.key) }.map { entry in
                let isMisplaced = path == "p2p" && entry.key == "ha"
                let warning = entry.location.problem(
                    "unknown key \(path).\(entry.key) has no effect",
                    fix: isMisplaced
                        ? "move ha under p2p.auto"
                        : suggestion(for: entry.key, among: known.sorted(), else: "remove it"))
                let isSimilar = closestWord(to: entry.key, among: Self.shapingKeys) != nil
                return (warning, path.hasPrefix("p2p.auto") || path == "p2p" && isSimilar)
            }
        }
    }

    private static let shapingKeys: [String] = [
        "auto", "enabled", "external_db", "ha", "master_nodes", "minimum_nodes", "network_id",
        "role",
    ]

    // MARK: - Values

    /// Reads `enabled`, or its deprecated spelling `enable`. Kairos rejects a disagreement too.
    private mutating func enabled(_ section: String) -> Located<Bool>? {
        let (current, deprecated) = (bool("\(section).enabled"), bool("\(section).enable"))
        if let current, let deprecated, current.value != deprecated.value {
            problems.append(deprecated.problem("contradicts \(current.path)", fix: "remove it"))
        }
        return current ?? deprecated
    }

    private func found(_ path: String) -> YAMLValue? {
        var value = root
        for key in path.split(separator: ".") { value = value?[String(key)] }
        return value?.content == .null ? nil : value
    }

    /// Returns the value at `path`. A parent that is not a mapping is reported once, under its own
    /// path.
    private mutating func value(_ path: String) -> YAMLValue? {
        if let value = found(path) {
            if CloudConfig.sections.contains(path) || CloudConfig.keys[path] != nil {
                return section(value, path) ? value : nil
            }
            return value
        }
        if let dot = path.lastIndex(of: ".") { _ = value(String(path[..<dot])) }
        return nil
    }

    private mutating func section(_ value: YAMLValue, _ path: String) -> Bool {
        if case .mapping = value.content { return true }
        addProblem(
            value, "\(path) is \(value.kind)", fix: "indent its settings on the following lines")
        return false
    }

    private mutating func addProblem(_ value: YAMLValue, _ message: String, fix: String) {
        let problem = value.location.problem(message, fix: fix)
        if !problems.contains(problem) { problems.append(problem) }
    }

    private mutating func scalar<Value>(
        _ path: String, expecting: String, isSecret: Bool = false, _ parse: (String) -> Value?
    ) -> Located<Value>? {
        guard let found = value(path) else { return nil }
        if case .text(let text) = found.content, let value = parse(text) {
            return Located(value: value, path: path, location: found.location)
        }
        var shown = found.kind
        if case .text(let text) = found.content, !isSecret { shown = quoted(text) }
        addProblem(found, "\(path) is \(shown)", fix: "use \(expecting)")
        return nil
    }

    mutating func text(_ path: String) -> Located<String>? {
        scalar(path, expecting: "a string") { $0 }
    }

    private mutating func secret(_ path: String) -> Located<RedactedText>? {
        scalar(path, expecting: "a string", isSecret: true) { RedactedText($0) }
    }

    private mutating func bool(_ path: String) -> Located<Bool>? {
        scalar(path, expecting: "true or false") { parseBoolean($0) }
    }

    private mutating func number(_ path: String) -> Located<Int>? {
        scalar(path, expecting: "a number from 0 to 999") { text in
            Int(text).flatMap { (0...999).contains($0) ? $0 : nil }
        }
    }

    /// Reads a list of strings. A single string counts as a list of one.
    private mutating func list(_ path: String) -> [Located<String>] {
        guard let found = value(path) else { return [] }
        let items: [YAMLValue]
        switch found.content {
        case .list(let values): items = values
        case .text: items = [found]
        case .null, .mapping:
            addProblem(found, "\(path) is \(found.kind)", fix: "use a list: - VALUE")
            return []
        }
        return items.compactMap { item in
            switch item.content {
            case .null: return nil
            case .text(let text): return Located(value: text, path: path, location: item.location)
            case .list, .mapping:
                addProblem(
                    item, "\(path) contains \(item.kind)",
                    fix: "use one string per item, and quote it if it contains a colon")
                return nil
            }
        }
    }

    /// Reads a mapping of names to strings, sorted by name.
    private mutating func texts(_ path: String) -> [Located<String>] {
        guard let found = value(path) else { return [] }
        guard case .mapping(let entries) = found.content else {
            addProblem(found, "\(path) is \(found.kind)", fix: "use indented NAME: VALUE lines")
            return []
        }
        return entries.sorted { $0.key < $1.key }.compactMap { entry in
            let name = "\(path).\(entry.key)"
            switch entry.value.content {
            case .null: return Located(value: "", path: name, location: entry.location)
            case .text(let text): return Located(value: text, path: name, location: entry.location)
            case .list, .mapping:
                addProblem(
                    entry.value, "\(name) is \(entry.value.kind)", fix: "use a string")
                return nil
            }
        }
    }
}

extension Located {
    /// The name of a variable: what follows `env.` in its path.
    var name: String { path.firstRange(of: ".env.").map { String(path[$0.upperBound...]) } ?? "" }
}
