import MeshBase

/// Returns the top-level entries of the first document in `text` whose keys are in `names`.
///
/// A cloud-config may hold any section of cloud-init or similar tools. Other sections only have to
/// be valid YAML.
///
/// - Parameter file: the name that error messages use for the text.
package func readYAML(_ text: String, file: String, sections names: Set<String>)
    throws(ConfigError) -> [YAMLEntry]
{
    var reader = YAMLReader(text, file: file)
    return try reader.sections(names)
}

/// Parses every document in `text`. An empty document is a null value.
///
/// - Parameter file: the name that error messages use for the text.
package func readYAMLDocuments(_ text: String, file: String) throws(ConfigError) -> [YAMLValue] {
    var reader = YAMLReader(text, file: file)
    return try reader.documents()
}

/// Returns the top-level entries of the first document as they are written. A key may occur more
/// than once, and `<<` is an ordinary key.
///
/// - Parameter file: the name that error messages use for the text.
package func readYAMLEntries(_ text: String, file: String) throws(ConfigError) -> [YAMLEntry] {
    var reader = YAMLReader(text, file: file)
    return try reader.writtenEntries()
}

/// Builds values, with their line numbers, from parser events.
private struct YAMLReader: ~Copyable {
    private var names: Set<String> = []
    private var events: YAMLEvents
    /// Whether the section that is being read is one of `names`.
    private var isRequestedSection = true

    private struct Anchored {
        var value: YAMLValue
        /// The number of values, including this one.
        var count: Int
        /// The number of nesting levels below this value.
        var height: Int
    }

    private var anchors: [String: Anchored] = [:]
    /// The number of values so far. Aliases count as expanded, to stop a billion laughs attack.
    private var count = 0

    /// Far more than any cloud-config has.
    private static let countLimit = 100_000
    /// The cloud-config sections that are read nest at most five levels deep.
    private static let depthLimit = 32

    init(_ text: String, file: String) {
        events = YAMLEvents(text, file: file)
    }

    mutating func documents() throws(ConfigError) -> [YAMLValue] {
        var documents: [YAMLValue] = []
        while let event = try events.next() {
            documents.append(try value(event, depth: 0))
            // The end of the document.
            _ = try events.next()
        }
        return documents
    }

    mutating func sections(_ names: Set<String>) throws(ConfigError) -> [YAMLEntry] {
        self.names = names
        guard let event = try events.next(), case .mapping = event.kind else { return [] }
        return try entries(depth: 0).filter { names.contains($0.key) }
    }

    mutating func writtenEntries() throws(ConfigError) -> [YAMLEntry] {
        isRequestedSection = false
        guard let start = try events.next() else { return [] }
        guard case .mapping = start.kind else {
            let document = try value(start, depth: 0)
            if document.content == .null { return [] }
            throw start.location.problem("the file is \(document.kind)", fix: "use KEY: VALUE")
        }
        var entries: [YAMLEntry] = []
        while let event = try events.next() {
            let key = try value(event, depth: 1)
            guard let event = try events.next() else { break }
            let value = try value(event, depth: 1)
            guard case .text(let name) = key.content else { continue }
            entries.append(YAMLEntry(key: name, location: key.location, value: value))
        }
        return entries
    }

    private mutating func value(_ event: YAMLEvents.Event, depth: Int) throws(ConfigError)
        -> YAMLValue
    {
        let before = count
        count += 1
        var value = YAMLValue(content: .null, location: event.location)
        try check(depth, event.location)
        switch event.kind {
        case .text(let text, let isPlain):
            // An unquoted null (YAML 1.2 section 10.3.2).
            let isNull = isPlain && ["", "~", "null", "Null", "NULL"].contains(text)
            if !isNull { value.content = .text(text) }
            value.isPlain = isPlain
        case .list:
            var items: [YAMLValue] = []
            while let item = try events.next() {
                items.append(try self.value(item, depth: depth + 1))
            }
            value.content = .list(items)
        case .mapping: value.content = .mapping(try entries(depth: depth + 1))
        case .alias(let name):
            guard let known = anchors[name] else {
                // The name may be an unquoted password.
                throw event.location.problem(
                    "undefined alias",
                    fix: "define the anchor earlier in the file, or quote this value")
            }
            value.content = known.value.content
            value.isPlain = known.value.isPlain
            count += known.count
            try check(depth + known.height, event.location)
        }
        if let anchor = event.anchor {
            anchors[anchor] = Anchored(
                value: value, count: count - before, height: value.height)
        }
        return value
    }

    /// Reads the entries of a mapping, including those merged with `<<`.
    private mutating func entries(depth: Int) throws(ConfigError) -> [YAMLEntry] {
        var entries: [YAMLEntry] = []
        var seen: Set<String> = []
        var defaults: [YAMLValue] = []
        while let event = try events.next() {
            let key = try value(event, depth: depth)
            let name: String? = if case .text(let text) = key.content { text } else { nil }
            if depth == 0 { isRequestedSection = name.map(names.contains) ?? false }
            guard let event = try events.next() else { break }
            let value = try value(event, depth: depth)
            if name == "<<" {
                defaults.append(value)
            } else if let name, seen.insert(name).inserted {
                entries.append(YAMLEntry(key: name, location: key.location, value: value))
            } else if isRequestedSection {
                throw key.location.problem(
                    name.map { "duplicate key \"\($0)\"" } ?? "a key is \(key.kind)",
                    fix: name == nil
                        ? "quote strings that start with { or [" : "remove one of the two")
            }
        }
        for entry in defaults.flatMap(\.defaults) where seen.insert(entry.key).inserted {
            entries.append(entry)
        }
        return entries
    }

    private func check(_ depth: Int, _ location: YAMLLocation) throws(ConfigError) {
        guard depth < Self.depthLimit else {
            throw location.problem(
                "the value is nested too deeply", fix: "use fewer levels of nesting")
        }
        guard count < Self.countLimit else {
            throw location.problem(
                "the file expands to more than \(Self.countLimit) values",
                fix: "use fewer aliases")
        }
    }
}

extension YAMLValue {
    /// Levels of lists and mappings below this value.
    fileprivate var height: Int {
        switch content {
        case .null, .text: 0
        case .list(let items): 1 + (items.map(\.height).max() ?? 0)
        case .mapping(let entries): 1 + (entries.map(\.value.height).max() ?? 0)
        }
    }

    /// The entries that `<<: *NAME` or `<<: [*NAME, *OTHER]` merges (YAML merge keys).
    fileprivate var defaults: [YAMLEntry] {
        switch content {
        case .null, .text: []
        case .list(let items): items.flatMap(\.defaults)
        case .mapping(let entries): entries
        }
    }
}
