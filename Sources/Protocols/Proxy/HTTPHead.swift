import MeshBase

/// The start line and header fields of an HTTP/1.x message (RFC 9112 section 2).
///
/// Its text is Latin-1, so that every byte is forwarded as it was received.
struct HTTPHead: Sendable {
    struct Field: Sendable {
        var name: String
        var value: String
    }

    var startLine: String
    var fields: [Field] = []

    /// These apply to one connection only (RFC 9110 section 7.6.1).
    private static let hopByHop: Set<String> = ["connection", "keep-alive", "te", "upgrade"]
    /// A body is forwarded in the framing that it has, so `Connection` cannot remove these.
    private static let framing: Set<String> = ["content-length", "transfer-encoding"]

    /// Returns the length of the head at the start of `bytes`, or `nil` if it is incomplete.
    ///
    /// - Parameter searched: how many bytes an earlier call has searched.
    static func length(in bytes: [UInt8], searched: Int) -> Int? {
        bytes.indices.dropFirst(max(searched, 2)).first { index in
            bytes[index] == .lineFeed
                && (bytes[index - 1] == .lineFeed
                    || bytes[index - 1] == .carriageReturn && bytes[index - 2] == .lineFeed)
        }.map { $0 + 1 }
    }

    /// Parses a complete head. Fails on control characters, folded lines and invalid field names,
    /// which the next recipient might parse differently.
    init?(_ bytes: ArraySlice<UInt8>) {
        let lines = bytes.split(separator: .lineFeed)
            .map { $0.last == .carriageReturn ? $0.dropLast() : $0 }
            .filter { !$0.isEmpty }
        guard let first = lines.first, !lines.joined().contains(where: \.isControl) else {
            return nil
        }
        startLine = String(latin1: first)
        for line in lines.dropFirst() {
            guard let colon = line.firstIndex(of: UInt8(ascii: ":")), colon > line.startIndex,
                line[..<colon].allSatisfy(\.isToken)
            else { return nil }
            let value = String(latin1: line[colon...].dropFirst())
            fields.append(Field(name: String(latin1: line[..<colon]), value: value.withoutBlanks))
        }
    }

    var bytes: [UInt8] {
        let lines = [startLine] + fields.map { "\($0.name): \($0.value)" } + ["", ""]
        return lines.joined(separator: "\r\n").unicodeScalars.map {
            UInt8(truncatingIfNeeded: $0.value)
        }
    }

    /// Returns the values of all fields with a name, which is given in lower case.
    func values(of name: String) -> [String] {
        fields.filter { $0.name.lowercased() == name }.map(\.value)
    }

    /// Returns the elements of a field that is a comma-separated list, in lower case.
    func elements(of name: String) -> [String] {
        values(of: name).flatMap { $0.split(separator: ",", omittingEmptySubsequences: false) }
            .map { $0.lowercased().withoutBlanks }
    }

    /// Removes the fields that were meant for the proxy or for the connection to it.
    mutating func removeHopByHopFields() {
        let names = HTTPHead.hopByHop.union(elements(of: "connection"))
            .subtracting(HTTPHead.framing)
        fields.removeAll { field in
            let name = field.name.lowercased()
            return names.contains(name) || name.hasPrefix("proxy-")
        }
    }
}

extension UInt8 {
    static let lineFeed: UInt8 = 10
    static let carriageReturn: UInt8 = 13

    /// Whether this is a control character other than a tab.
    var isControl: Bool { self < 32 && self != 9 || self == 127 }

    /// RFC 9110 section 5.6.2.
    fileprivate var isToken: Bool {
        (33...126).contains(self) && !#""(),/:;<=>?@[\]{}"#.utf8.contains(self)
    }
}

extension String {
    fileprivate init(latin1 bytes: ArraySlice<UInt8>) {
        self.init(String.UnicodeScalarView(bytes.map { Unicode.Scalar($0) }))
    }

    /// Without spaces and tabs at either end.
    fileprivate var withoutBlanks: String { String(trimming { $0 == " " || $0 == "\t" }) }
}
