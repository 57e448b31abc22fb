/// A class of ASCII characters.
struct CharacterClass: Sendable {
    private let members: [Bool]

    init(_ characters: String) {
        let bytes = Set(characters.utf8)
        members = (UInt8.min...UInt8.max).map(bytes.contains)
    }

    static let digits: String = "0123456789"
    static let hexadecimal: String = digits + "abcdefABCDEF"
    static let alphanumeric: String = hexadecimal + "ghijklmnopqrstuvwxyzGHIJKLMNOPQRSTUVWXYZ"

    func contains(_ byte: UInt8) -> Bool { members[Int(byte)] }
}

extension String {
    /// Replaces each longest run of characters in a class. Takes linear time.
    func replacingRuns(of characters: CharacterClass, with replace: (String) -> String) -> String {
        var result: [UInt8] = []
        var rest = Array(utf8)[...]
        while let start = rest.firstIndex(where: characters.contains) {
            let run = rest[start...].prefix(while: characters.contains)
            result += rest[..<start]
            result += replace(String(decoding: run, as: UTF8.self)).utf8
            rest = rest[run.endIndex...]
        }
        return String(decoding: result + rest, as: UTF8.self)
    }

    /// Replaces everything except what `.scripts/symbolize` reads in the message of a crash, where
    /// the build ID looks like a key and any word can equal a hostname.
    func replacingAroundCrashLocations(with replace: (String) -> String) -> String {
        guard contains(", build ID ") else { return replace(self) }
        let location = #/SIG[A-Z]{3,4} in thread [\w.-]{0,15}, build ID [0-9a-f]{40}, backtrace/#
        var (result, rest) = ("", self[...])
        while let kept = rest.firstRange(of: location) {
            result += replace(String(rest[..<kept.lowerBound])) + rest[kept]
            rest = rest[kept.upperBound...]
        }
        return result + replace(String(rest))
    }

    /// The lines between line feeds, including empty ones.
    var lines: [String] {
        utf8.split(separator: 10, omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
    }
}
