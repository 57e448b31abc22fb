import Cryptography
import MeshBase

/// Derives a mesh from an edgevpn or Kairos token.
///
/// Such a token is a base64-encoded YAML file with three random names and, unless the operator has
/// removed them, two one-time-password keys.
/// Every machine derives the same keys from it, including the admin key. No admin key file exists,
/// but any token holder could compute it. The edgevpn wire protocol is not supported.
package enum EdgevpnToken {
    /// Derives a token as `token new` would create it. Machines with different requests are still
    /// in one mesh, but reject votes cast under a different policy.
    ///
    /// - Parameter network: separates meshes that share a token, like Kairos' `network_id`.
    /// - Returns: `nil` if `text` is not an edgevpn token.
    package static func token(
        from text: String, network: String = "", request: TokenRequest = TokenRequest()
    ) throws(TokenProblem) -> NetworkToken? {
        guard var seed = seed(of: text) else { return nil }
        defer { zeroize(&seed) }
        if !network.isEmpty { seed = sha256(seed + Array(network.utf8)).bytes }
        let secret = SecretBytes(copying: seed)
        guard let start = Bytes32(deriveKey(from: secret, label: "predecessor").exposedCopy())
        else {
            return nil
        }
        var random = SeededGenerator(seed: start)
        let made = try NetworkToken.make(request, random: &random)
        var token = made.token
        token.derivedOwnerKey = made.rootKey
        return token
    }

    /// Generates a token file in the format of `edgevpn -g`, with keys from `random`.
    ///
    /// - Parameter interval: seconds after which edgevpn nodes rotate their rendezvous point.
    package static func newFile(
        interval: Int = 360, random: inout some RandomNumberGenerator
    ) -> String {
        let letters = Array("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789")
        func key() -> String {
            String((0..<43).map { _ in letters[Int.random(in: letters.indices, using: &random)] })
        }
        var text = "otp:\n"
        for name in ["dht", "crypto"] {
            text += "  \(name):\n    interval: \(interval)\n    key: \(key())\n    length: 43\n"
        }
        for name in ["room", "rendezvous", "mdns"] { text += "\(name): \(key())\n" }
        return text + "max_message_size: 20971520\n"
    }

    /// The minimum key length. Real tokens use 43 characters, and short keys are guessable.
    private static let keyLength = 32

    /// Returns the secret file that a token encodes, or `nil` if it encodes no text.
    package static func file(in text: String) -> String? {
        let digits = String(decoding: normalizedText(text.utf8), as: UTF8.self)
            .filter { !$0.isWhitespace && $0 != "\"" && $0 != "'" }
        guard digits.utf8.count <= NetworkToken.textLimit, !digits.hasPrefix(NetworkToken.prefix),
            let bytes = [UInt8](base64: digits)
        else { return nil }
        return String(validating: normalizedText(impliedMark(of: bytes) + bytes), as: UTF8.self)
    }

    /// A stored token may encode UTF-16 without a byte order mark, and must keep its mesh.
    private static func impliedMark(of bytes: [UInt8]) -> [UInt8] {
        switch bytes.prefix(4).map({ $0 == 0 }) {
        case [false, true, false, true]: [0xFF, 0xFE]
        case [true, false, true, false]: [0xFE, 0xFF]
        default: []
        }
    }

    /// Returns the hash of the YAML file, or `nil` unless it is valid and has its secrets.
    private static func seed(of text: String) -> [UInt8]? {
        guard let yaml = file(in: text) else { return nil }
        let lines = yaml.split(separator: "\n").map { line in
            line.split(separator: ":", maxSplits: 1).map {
                $0.filter { $0 != " " && $0 != "\"" && $0 != "'" }
            }
        }
        let keys = lines.filter {
            $0.count == 2 && $0[0] == "key" && $0[1].utf8.count >= keyLength
        }
        let hasKeys = (lines.contains(["otp", ""]) || lines.contains(["otp"])) && keys.count == 2
        guard hasKeys || isStatic(yaml) else { return nil }
        return sha256(Array(canonical(yaml).utf8)).bytes
    }

    /// Whether the file has no `otp` block, so that its names are the only secrets.
    private static func isStatic(_ yaml: String) -> Bool {
        guard let values = values(of: yaml), values["otp", default: ""].isEmpty,
            values.keys.allSatisfy({ layout.contains($0) && !$0.hasPrefix("otp.") })
        else { return false }
        return ["room", "rendezvous"].allSatisfy { values[$0, default: ""].utf8.count >= keyLength }
    }

    /// The keys of edgevpn's file, in its order.
    private static let layout = [
        "otp", "otp.dht", "otp.dht.interval", "otp.dht.key", "otp.dht.length", "otp.crypto",
        "otp.crypto.interval", "otp.crypto.key", "otp.crypto.length", "room", "rendezvous", "mdns",
        "max_message_size",
    ]

    /// Normalizes the file to edgevpn's own formatting, because edgevpn treats equal settings as
    /// one network. A file with unknown settings is unchanged except for its final newline.
    private static func canonical(_ yaml: String) -> String {
        var rest = yaml[...]
        while rest.last == "\n" { rest.removeLast() }
        guard var values = values(of: yaml) else { return rest + "\n" }
        if isStatic(yaml) { values["otp"] = nil }
        var result = ""
        for path in layout {
            let names = path.split(separator: ".")
            let indent = String(repeating: "  ", count: names.count - 1)
            if let value = values.removeValue(forKey: path) {
                result +=
                    "\(indent)\(names[names.endIndex - 1]):\(value.isEmpty ? "" : " \(value)")\n"
            }
        }
        return values.isEmpty ? result : rest + "\n"
    }

    /// Returns each setting by dotted path, with empty values for sections, or `nil` for other
    /// YAML.
    private static func values(of yaml: String) -> [String: String]? {
        var result: [String: String] = [:]
        var sections: [(indent: Int, name: String)] = []
        for line in yaml.split(separator: "\n") {
            let content = line.drop { $0 == " " }
            if content.isEmpty || content.hasPrefix("#") || content == "---" { continue }
            guard let colon = content.firstIndex(of: ":") else { return nil }
            let indent = line.utf8.count - content.utf8.count
            while let last = sections.last, last.indent >= indent { sections.removeLast() }
            let name = (sections.last.map { "\($0.name)." } ?? "") + content[..<colon]
            var value = content[content.index(after: colon)...]
            if let comment = value.firstRange(of: " #") { value = value[..<comment.lowerBound] }
            let plain = value.filter { $0 != " " && $0 != "\"" && $0 != "'" }
            guard result.updateValue(plain, forKey: name) == nil else { return nil }
            if plain.isEmpty { sections.append((indent, name)) }
        }
        return result
    }
}
