import MeshBase

/// A Kubernetes bootstrap token, which admits one agent until it is deleted (Kubernetes
/// documentation, "Authenticating with Bootstrap Tokens").
package struct K3sBootstrapToken: Hashable, Sendable {
    /// `[a-z0-9]{6}.[a-z0-9]{16}`. Secret.
    package let text: String

    /// Parses a token, also in K3s' full form `K10<hash>::<token>`. Returns `nil` if it is
    /// malformed.
    package init?(_ text: some StringProtocol) {
        var rest = Substring(text)
        if rest.hasPrefix("K10"), let colons = rest.firstRange(of: "::") {
            rest = rest[colons.upperBound...]
        }
        let parts = rest.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        let isFine = parts.allSatisfy { part in
            part.allSatisfy { byte in
                (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte)
                    || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
            }
        }
        guard parts.map(\.count) == [6, 16], isFine else { return nil }
        self.text = String(rest)
    }

    /// The token's description, used to find it when its machine is removed.
    package static func description(of node: String) -> String { "edgevpn-swift agent \(node)" }
}

extension K3sToken {
    /// Returns the contents of an agent's token file.
    ///
    /// - Parameter secret: a bootstrap token, or the shared agent secret of an older K3s.
    package static func agents(caHash: Bytes32, secret: String) -> String {
        K3sBootstrapToken(secret) == nil
            ? K3sToken(caHash: caHash, user: "node", secret: secret).text
            : "K10\(caHash)::\(secret)"
    }
}
