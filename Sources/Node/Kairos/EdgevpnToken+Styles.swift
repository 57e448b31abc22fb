import MeshBase
import MeshNode
import YAML

extension EdgevpnToken {
    /// Derives a token from an edgevpn token whose file is in any YAML style.
    ///
    /// The normalization of block style determines the keys of existing meshes, so only a file that
    /// it rejects is converted.
    package static func token(
        inAnyStyle text: String, network: String = "", request: TokenRequest = TokenRequest()
    ) throws(TokenProblem) -> NetworkToken? {
        if let derived = try token(from: text, network: network, request: request) {
            return derived
        }
        guard let yaml = file(in: text), let entries = try? readYAMLEntries(yaml, file: "token")
        else { return nil }
        return try token(
            from: Array(entries.blockText.utf8).base64, network: network, request: request)
    }
}
