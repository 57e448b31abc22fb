import Foundation

/// Finds the functions that parse input, and the expressions in them that input can make trap.
///
/// The search is textual. It accepts any earlier comparison of a number as its bound, and does not
/// follow a copy under another name.
struct TrapSearch {
    private let declaration: NSRegularExpression
    private let parsing: NSRegularExpression
    private let assertion: NSRegularExpression
    /// Each captures the name of a number that is read as 32 or 64 bits, or from text or bencode.
    private let readings: [NSRegularExpression]
    /// Captures an operand of a sum, a product or a range, or a count of elements.
    private let operand: NSRegularExpression
    private let conversion: NSRegularExpression
    private let subscripting: NSRegularExpression
    /// Captures a difference that is used as a count: `prefix(-1)` traps.
    private let difference: NSRegularExpression
    private let identifier: NSRegularExpression

    init() throws {
        func regex(_ alternatives: String...) throws -> NSRegularExpression {
            try NSRegularExpression(pattern: alternatives.joined(separator: "|"))
        }
        let slicing = #"(?:prefix|suffix|(?:drop|remove)(?:First|Last))\("#
        let filling = #"(?:repeating: |repeatElement\()[^,]+, count: "#
        let argument = #"(?:[^(),]|\([^()]*\))*"#
        declaration = try regex(#"\bfunc \w"#, #"(?<![.\w])init\??[(<]"#)
        parsing = try regex(
            #"func (?:decode|parse|read|receive)"#, #"init\?"#, #"\((?:decoding|parsing)\b[\w ]*:"#,
            #"Reader\b"#, #"[rR]eader\.read"#, #"\.(?:integer|bytes|list)Value\b"#)
        assertion = try regex(#"\b(?:precondition|fatalError|assert|assertion)(?:Failure)?\("#)
        readings = try [
            regex(#"(\w+)(?: =|:) (?:\w+\()?try\?? [\w.]*readUInt(?:32|64)\("#),
            regex(#"let (\w+) = (?:U?Int\d*|Double)\((?:[^()]|\([^()]*\))*\)(?:,|\s+else| \{)"#),
            regex(#"let (\w+) = .*(?:flatMap\(?\s?\{ U?Int\d*\(\$0|\.integerValue\b)"#),
        ]
        operand = try regex(
            #"(?<![\w.])(\w+)(?: \?\? \w+)?\)*(?= [-+*]=? | ?\.\.[.<])"#,
            #"(?: [-+*]=? |\.\.[.<] ?|\b\#(slicing))\(*(\w+)(?![\w.:])"#)
        conversion = try regex(#"\b(?:Int\d*|UInt(?:8|16|32))\((\w+)\)"#)
        subscripting = try regex(#"(\w+)\[(\w+)\]"#)
        difference = try regex(#"(?:\.\#(slicing)|\#(filling))(\#(argument) - \#(argument))"#)
        identifier = try regex(#"\b([a-z]\w*)"#)
    }

    /// Returns the lines of each function that parses input.
    func parsers(in code: [String], at path: String) -> [ArraySlice<String>] {
        let isReader = path.hasSuffix("Reader.swift") || path.hasSuffix("Parser.swift")
        return functions(in: code).filter { function in
            let text = function.joined(separator: "\n")
            return isReader || ([parsing] + readings).contains { $0.isFound(in: text) }
        }
    }

    /// Returns the index of each line that can trap, and the cause.
    func traps(in parser: ArraySlice<String>) -> [(index: Int, cause: String)] {
        let text = parser.joined(separator: "\n")
        let untrusted = Set(readings.flatMap { $0.captures(in: text).joined() })
        var traps: [(index: Int, cause: String)] = []
        for (index, line) in zip(parser.indices, parser) {
            func isBounded(_ name: String) -> Bool {
                Self.compares(name, in: parser[...index].joined(separator: "\n"))
            }
            if assertion.isFound(in: line) { traps.append((index, "asserts in a parser")) }
            for count in difference.captures(in: line).joined()
            where !identifier.captures(in: count).joined().contains(where: isBounded) {
                traps.append((index, "uses `\(count)`, which can be negative, as a count"))
            }
            guard !untrusted.isEmpty else { continue }
            for name in untrusted.intersection(operands(in: line, of: text)).sorted()
            where !isBounded(name) {
                traps.append((index, "computes with `\(name)` before it is compared"))
            }
        }
        return traps
    }

    /// Leaves out the conversion of a byte and the key of a dictionary, which cannot trap.
    private func operands(in line: String, of function: String) -> [String] {
        let converted = conversion.captures(in: line).joined()
            .filter { !function.contains("let \($0) = UInt8(") }
        let indices = subscripting.captures(in: line)
            .filter { !Self.finds(#"\b\#($0[0]): \[[\w.]+: "#, in: function) }.map { $0[1] }
        return Array(operand.captures(in: line).joined()) + converted + indices
    }

    private static func compares(_ name: String, in text: String) -> Bool {
        let forms = [
            #"\b\#(name)\)* [<>]=? "#, #" [<>]=? (?:\w+\()?[\w.]*\b\#(name)\b"#,
            #"\b(?:contains|min|max)\((?:[^()]*, )?\#(name)[,)]"#,
        ]
        return finds(forms.joined(separator: "|"), in: text)
    }

    private static func finds(_ pattern: String, in text: String) -> Bool {
        (try? NSRegularExpression(pattern: pattern))?.isFound(in: text) == true
    }

    /// Relies on the indentation that `swift format` enforces.
    private func functions(in code: [String]) -> [ArraySlice<String>] {
        var functions: [ArraySlice<String>] = []
        for (start, line) in code.enumerated() where start >= functions.last?.endIndex ?? 0 {
            guard strstr(line, "func ") != nil || strstr(line, "init") != nil,
                declaration.isFound(in: line)
            else { continue }
            let depth = strspn(line, " ")
            let end = code[(start + 1)...].firstIndex {
                // A long signature continues with a parenthesis or a brace at the same depth.
                !$0.isEmpty && strspn($0, " ") <= depth && strspn($0, " ){") == strspn($0, " ")
            }
            functions.append(code[start..<(end ?? code.count)])
        }
        return functions
    }
}

extension NSRegularExpression {
    func isFound(in text: String) -> Bool {
        firstMatch(in: text, range: NSRange(text.startIndex..., in: text)) != nil
    }

    /// Returns the groups of each match. A group that did not match is empty.
    func captures(in text: String) -> [[String]] {
        matches(in: text, range: NSRange(text.startIndex..., in: text)).map { match in
            (1..<match.numberOfRanges).map { group in
                Range(match.range(at: group), in: text).map { String(text[$0]) } ?? ""
            }
        }
    }
}
