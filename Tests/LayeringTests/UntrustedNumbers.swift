import Foundation

/// The names of untrusted numbers: those read as 32 or 64 bits, parsed from text or taken from
/// bencode. A copy under another name is not detected; the fuzzers cover those.
struct UntrustedNumbers {
    /// Local constants by their file, and properties by their module.
    private var names: [String: Set<String>] = [:]
    private var properties: Set<String> = []
    private let operands: [NSRegularExpression]

    /// Each captures `let `, if it is there, and the name.
    private static let readings = [
        #"(let )?(\w+)(?: =|:) (?:\w+\()?try\?? [\w.]*readUInt(?:32|64)\("#,
        #"(let )(\w+) = (?:U?Int\d*|Double)\((?:[^()]|\([^()]*\))*\)(?:,| else| \{)"#,
        #"(let )(\w+) = .*(?:flatMap\(?\s?\{ U?Int\d*\(\$0|\.integerValue\b)"#,
    ]

    init(in paths: [String]) throws {
        let calls = #"Int\d*|UInt(?:8|16|32)|prefix|suffix|drop(?:First|Last)"#
        operands = try [
            #"([\w.?$]*\w)(?: \?\? \w+)?\)*(?: [-+*]=? | ?\.\.[.<])"#,
            #"(?: [-+*]=? |\.\.[.<] ?|\w\[|\b(?:\#(calls))\()\(*([\w$][\w.?]*)"#,
        ].map { try NSRegularExpression(pattern: $0) }
        let readings = try Self.readings.map { try NSRegularExpression(pattern: $0) }
        for path in paths {
            let lines = try SourceTree.code(path)
            for (line, next) in zip(lines, lines.dropFirst()) {
                let text = next.drop { $0 == " " }.hasPrefix("else") ? line + " else" : line
                // Identifiers are compared and looked up, never used in arithmetic.
                for found in readings.flatMap({ $0.captures(in: text) }) where found[1] != "id" {
                    let isLocal = !found[0].isEmpty
                    names[isLocal ? path : Self.module(of: path), default: []].insert(found[1])
                    if !isLocal { properties.insert(found[1]) }
                }
            }
        }
    }

    /// Whether an untrusted number is an operand in this line of the file.
    func areComputedWith(in path: String, line: String) -> Bool {
        operands.flatMap { $0.captures(in: line) }.joined().contains { operand in
            guard let dot = operand.lastIndex(of: ".") else {
                return [path, Self.module(of: path)].contains {
                    names[$0]?.contains(operand) == true
                }
            }
            // Static members and cases are constants.
            let isOfValue = operand.first.map { $0.isLowercase || $0 == "$" } == true
            return isOfValue && properties.contains(String(operand[dot...].dropFirst()))
        }
    }

    private static func module(of path: String) -> String {
        path.split(separator: "/").prefix(3).joined(separator: "/")
    }
}

extension NSRegularExpression {
    /// Returns the groups of each match. A group that did not match is empty.
    func captures(in text: String) -> [[String]] {
        matches(in: text, range: NSRange(text.startIndex..., in: text)).map { match in
            (1..<match.numberOfRanges).map { group in
                Range(match.range(at: group), in: text).map { String(text[$0]) } ?? ""
            }
        }
    }
}
