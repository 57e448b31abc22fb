import MeshBase
import Pairing
import YAML

/// Removes secrets from text of any origin. When in doubt, it removes too much.
///
/// 1. Private keys in PEM blocks.
/// 2. Values that were learned from files that hold secrets, also when they are encoded.
/// 3. Values that their context marks as secret: credentials in URLs, and `password=VALUE`.
/// 4. Whatever looks like a token, a pairing code or an encoded key.
package struct Redactor {
    package static let mark: String = "(redacted)"

    /// A shorter value would also match ordinary words.
    private static let shortestLearned: Int = 6
    private static let secretWords: [String] = [
        "passw", "passphrase", "pwd", "secret", "token", "credential", "authorization", "bearer",
        "privatekey", "presharedkey", "apikey", "accesskey", "authkey", "joinkey", "encryptionkey",
    ]
    /// Names with these endings describe a secret without holding it.
    private static let harmlessEndings: [String] = ["file", "path", "dir", "ttl"]
    private static let tokenPrefixes: [String] = ["evpn1", "evpnadmin1", "b3RwO"]

    private static let nameCharacters = CharacterClass(CharacterClass.alphanumeric + "_-")
    private static let encodedCharacters = CharacterClass(CharacterClass.alphanumeric + "+/_-%")
    private static let alphanumerics = CharacterClass(CharacterClass.alphanumeric)
    private static let byteListCharacters = CharacterClass(CharacterClass.hexadecimal + "\\x:, ")
    private static let wordCharacters = CharacterClass(
        String(decoding: 0x21...0x7E, as: UTF8.self))

    private let nodeIDs: Set<String>
    private var learned: Set<String> = []
    /// A Kubernetes bootstrap token.
    private let bootstrapToken = #/[a-z0-9]{6}\.[a-z0-9]{16}/#

    /// - Parameter nodeIDs: public IDs, which look like keys. They are shortened instead of removed.
    package init(nodeIDs: Set<String> = []) {
        self.nodeIDs = nodeIDs
    }

    /// Remembers a secret, and the password in `USER:PASSWORD` or in a K3s token.
    package mutating func learn(secret: String) {
        let password = secret.split(separator: ":").last.map(String.init) ?? ""
        for value in [secret, password] where value.utf8.count >= Self.shortestLearned {
            let bytes = Array(value.utf8)
            learned.formUnion([value, bytes.hex, bytes.hex.uppercased()])
            learned.insert(
                bytes.map {
                    Self.alphanumerics.contains($0) || "-._~".utf8.contains($0)
                        ? String(Unicode.Scalar($0)) : "%" + [$0].hex.uppercased()
                }.joined())
            // Inside longer base64, the value can start at any of three positions in a group.
            for offset in 0..<3 {
                let rest = bytes.dropFirst(offset)
                let groups = Array(rest.dropLast(rest.count % 3))
                if groups.count >= Self.shortestLearned {
                    learned.formUnion([groups.base64, groups.base64URL])
                }
            }
        }
    }

    /// Remembers the secret values in a configuration or environment file.
    package mutating func learn(fromSettings text: String) {
        // In YAML, a value need not be on the line of its key.
        let block = (try? readYAMLEntries(text, file: ""))?.blockText ?? ""
        for line in text.lines + block.lines {
            _ = Self.replacingMarkedValues(in: line) { value in
                if !value.hasPrefix("/") { learn(secret: value) }
                return value
            }
        }
    }

    package func redact(_ text: String) -> String {
        var text = text
        for secret in learned.sorted(by: { $0.utf8.count > $1.utf8.count }) {
            text = Self.replacing(Array(secret.utf8), in: text)
        }
        var isInKey = false
        return text.lines.map { line in
            let startsKey = line.contains("-----BEGIN") && line.contains("PRIVATE KEY")
            guard isInKey || startsKey else {
                return line.replacingAroundCrashLocations(with: redact(line:))
            }
            isInKey = !line.contains("-----END")
            return Self.mark
        }.joined(separator: "\n")
    }

    private func redact(line: String) -> String {
        Self.replacingMarkedValues(in: line) { _ in Self.mark }
            .replacingRuns(of: Self.wordCharacters) { word in
                word.utf8.count < 23 ? word : word.replacing(bootstrapToken, with: Self.mark)
            }
            .replacingRuns(of: Self.byteListCharacters) { Self.isByteList($0) ? Self.mark : $0 }
            .replacingRuns(of: Self.alphanumerics) {
                nodeIDs.contains($0) ? String($0.prefix(8)) : $0
            }
            .replacingRuns(of: Self.encodedCharacters) { Self.isEncodedSecret($0) ? Self.mark : $0 }
    }

    /// Compares bytes, because a combining character after a secret would hide it from `replacing`.
    private static func replacing(_ secret: [UInt8], in text: String) -> String {
        var result: [UInt8] = []
        var rest = Array(text.utf8)[...]
        while let start = rest.indices.first(where: {
            rest[$0] == secret.first && rest[$0...].starts(with: secret)
        }) {
            result += rest[..<start] + mark.utf8
            rest = rest[start...].dropFirst(secret.count)
        }
        return String(decoding: result + rest, as: UTF8.self)
    }

    // MARK: - Secrets that their context marks

    private static func replacingMarkedValues(in line: String, with replace: (String) -> String)
        -> String
    {
        // `SCHEME://USER:PASSWORD@HOST`, `SCHEME://TOKEN@HOST` and `USER:PASSWORD@tcp(HOST)`.
        let line = line.replacingRuns(of: wordCharacters) { word in
            // An error message may have truncated the URL before its `@`.
            let cut = word.contains("://") ? word.firstRange(of: "...\"")?.lowerBound : nil
            guard let end = word.lastIndex(of: "@") ?? cut else { return word }
            let start = word[..<end].firstRange(of: "://")?.upperBound
            guard start != nil || word[..<end].dropLast().contains(":") else { return word }
            let first = start ?? word.startIndex
            return word[..<first] + replace(String(word[first..<end])) + word[end...]
        }
        var result: [UInt8] = []
        var rest = Array(line.utf8)[...]
        while let start = rest.firstIndex(where: nameCharacters.contains) {
            let name = rest[start...].prefix(while: nameCharacters.contains)
            let value = secretValue(named: name, in: rest[name.endIndex...])
            result += rest[..<(value?.startIndex ?? name.endIndex)]
            if let value { result += replace(String(decoding: value, as: UTF8.self)).utf8 }
            rest = rest[(value?.endIndex ?? name.endIndex)...]
        }
        return String(decoding: result + rest, as: UTF8.self)
    }

    /// Finds the value in `NAME=VALUE`, `NAME: VALUE`, `"NAME":"VALUE"`, `--NAME VALUE` and
    /// `Bearer VALUE`, if the name is that of a secret.
    private static func secretValue(
        named name: ArraySlice<UInt8>, in rest: ArraySlice<UInt8>
    ) -> ArraySlice<UInt8>? {
        let gap = rest.prefix { " \t\\\"'=:,".utf8.contains($0) }
        let isAssigned = gap.contains { "=:".utf8.contains($0) }
        let isFlag = name.starts(with: "--".utf8)
        guard !gap.isEmpty, isAssigned || isFlag || name.elementsEqual("Bearer".utf8) else {
            return nil
        }
        let word = String(decoding: name.filter(alphanumerics.contains), as: UTF8.self).lowercased()
        guard secretWords.contains(where: { word.contains($0) }),
            !harmlessEndings.contains(where: word.hasSuffix)
        else { return nil }
        var value = rest[gap.endIndex...]
        if let quote = gap.last, "\"'".utf8.contains(quote) {
            let end = zip(value.indices.dropFirst(), value).first { index, previous in
                value[index] == quote && previous != UInt8(ascii: "\\")
            }
            value = value[..<(end?.0 ?? value.endIndex)]
        } else if word != "authorization" {
            value = value.prefix { $0 > 0x20 }
        }
        return value.isEmpty ? nil : value
    }

    // MARK: - Secrets that their form gives away

    private static func isEncodedSecret(_ run: String) -> Bool {
        let bytes = Array(run.utf8)
        if bytes.count == 9, bytes.dropFirst(4).first == UInt8(ascii: "-") {
            return run == run.uppercased() && (try? PairingCode(parsing: run)) != nil
        }
        guard bytes.count >= 16 else { return false }
        if tokenPrefixes.contains(where: { run.contains($0) }) { return true }
        // Hexadecimal and base 32.
        if bytes.split(whereSeparator: { !alphanumerics.contains($0) })
            .contains(where: { $0.count >= 32 })
        {
            return true
        }
        if bytes.count(where: { $0 == UInt8(ascii: "%") }) >= 8 { return true }
        // 16 bytes in base64 have 22 characters, which mix the cases as names and paths do not.
        return bytes.indices.dropLast(21).contains { start in
            let window = bytes[start...].prefix(22)
            return window.count { (0x41...0x5A).contains($0) } >= 4
                && window.count { (0x61...0x7A).contains($0) } >= 4
        }
    }

    /// Whether the run lists at least 16 bytes, as `1f:2e`, `31, 46` and `\x1f\x2e` do.
    private static func isByteList(_ run: String) -> Bool {
        guard run.utf8.count >= 32 else { return false }
        let items = run.utf8.split { "\\x:, ".utf8.contains($0) }
        return items.count { $0.count <= 3 } >= 16
    }
}
