internal import CYaml
import MeshBase

/// A stream of libyaml parser events.
struct YAMLEvents: ~Copyable {
    struct Event {
        enum Kind {
            case text(String, isPlain: Bool)
            case list
            case mapping
            /// `*NAME`: a reference to an anchored value.
            case alias(String)
        }

        var kind: Kind
        var location: YAMLLocation
        /// `&NAME`, for later aliases.
        var anchor: String?
    }

    private let file: String
    private let text: UnsafeMutableBufferPointer<UInt8>
    /// Heap-allocated, because the parser points to itself and must not move.
    private let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)

    init(_ text: String, file: String) {
        self.file = file
        // With an explicit encoding, libyaml counts a byte order mark as indentation.
        let bytes = text.utf8.dropFirst(text.unicodeScalars.first == "\u{FEFF}" ? 3 : 0)
        self.text = .allocate(capacity: bytes.count)
        _ = self.text.initialize(from: bytes)
        parser.initialize(to: yaml_parser_t())
        yaml_parser_initialize(parser)
        yaml_parser_set_encoding(parser, YAML_UTF8_ENCODING)
        yaml_parser_set_input_string(parser, self.text.baseAddress, self.text.count)
    }

    deinit {
        yaml_parser_delete(parser)
        parser.deallocate()
        text.deallocate()
    }

    /// - Returns: `nil` at the end of a list, a mapping, a document or the text.
    mutating func next() throws(ConfigError) -> Event? {
        while true {
            var event = yaml_event_t()
            guard yaml_parser_parse(parser, &event) == 1 else { throw problem }
            defer { yaml_event_delete(&event) }
            let kind: Event.Kind
            var anchor: UnsafeMutablePointer<yaml_char_t>?
            switch event.type {
            case YAML_STREAM_START_EVENT, YAML_DOCUMENT_START_EVENT: continue
            case YAML_SCALAR_EVENT:
                let scalar = event.data.scalar
                let bytes = UnsafeBufferPointer(start: scalar.value, count: scalar.length)
                kind = .text(
                    String(decoding: bytes, as: UTF8.self), isPlain: scalar.plain_implicit == 1)
                anchor = scalar.anchor
            case YAML_SEQUENCE_START_EVENT:
                kind = .list
                anchor = event.data.sequence_start.anchor
            case YAML_MAPPING_START_EVENT:
                kind = .mapping
                anchor = event.data.mapping_start.anchor
            case YAML_ALIAS_EVENT: kind = .alias(String(cString: event.data.alias.anchor))
            default: return nil
            }
            return Event(
                kind: kind, location: location(event.start_mark),
                anchor: anchor.map { String(cString: $0) })
        }
    }

    private func location(_ mark: yaml_mark_t) -> YAMLLocation {
        YAMLLocation(file: file, line: Int(clamping: mark.line) + 1)
    }
}

// MARK: - Errors

extension YAMLEvents {
    /// Suggested fixes for libyaml's most common error messages.
    private static let remedies = [
        "did not find expected key":
            "indent the line like the surrounding lines, and use KEY: VALUE",
        "did not find expected '-' indicator": "indent the line like the surrounding lines",
        "mapping values are not allowed in this context":
            "indent the line like the surrounding lines, and quote values that contain a colon",
        "could not find expected ':'": "use KEY: VALUE, and close every quote",
        "found character that cannot start any token":
            "indent with spaces, not tabs, and quote values that start with @, % or `",
        "found unexpected end of stream": "close the quote",
        "found a tab character that violates indentation": "indent with spaces",
        "found a tab character where an indentation space is expected": "indent with spaces",
        "control characters are not allowed":
            "remove the character, which may be invisible in your editor",
        "found unknown escape character": "write \\\\, or use single quotes",
        "did not find expected ',' or ']'": "write [A, B]",
        "did not find expected ',' or '}'": "write {KEY: VALUE}, and put other braces in quotes",
    ]

    /// The parser's current error.
    private var problem: ConfigError {
        let words = parser.pointee.problem.map { String(cString: $0) } ?? "out of memory"
        var location = location(parser.pointee.problem_mark)
        if parser.pointee.error == YAML_READER_ERROR {
            // A reader error has a byte offset instead of a line.
            let read = text.prefix(parser.pointee.problem_offset)
            location.line = 1 + read.count { $0 == UInt8(ascii: "\n") }
        } else if words.contains("end of stream") || words.contains("expected ','") {
            // Report where the unclosed construct starts, because the parser fails much later.
            location = self.location(parser.pointee.context_mark)
        }
        let lines = text.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        let line = lines.dropFirst((location.line ?? 1) - 1).first?.drop { $0 == UInt8(ascii: " ") }
        if line?.starts(with: "```".utf8) == true {
            return location.problem(
                "this line is a Markdown code fence",
                fix: "remove the lines that start with three backticks")
        }
        return location.problem(words, fix: Self.remedies[words] ?? "put the value in quotes")
    }
}
