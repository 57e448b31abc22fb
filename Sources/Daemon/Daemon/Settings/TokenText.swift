import Configuration
import Kairos
import MeshBase
import MeshNode
import ProcessSupport

extension NetworkToken {
    /// Parses a token of edgevpn-swift or of edgevpn.
    package init(anyFormat text: String) throws(TokenProblem) {
        if let seeded = try EdgevpnToken.token(inAnyStyle: text) {
            self = seeded
        } else {
            self = try NetworkToken(parsing: text)
        }
    }
}

/// Parses a token, and warns if it seems truncated. `path` identifies its source in messages.
package func parseToken(
    _ text: String, path: String, fix: String = "copy the whole line that `token new` printed"
) throws(CommandFailure) -> NetworkToken {
    if EdgevpnToken.isTruncated(text) {
        ProcessLog.log(.warning, "\(EdgevpnToken.truncationProblem); \(EdgevpnToken.truncationFix)")
    }
    do throws(TokenProblem) {
        return try NetworkToken(anyFormat: text)
    } catch {
        throw .usageError(path, "\(error)", fix: fix)
    }
}

/// Reads and parses the token in a file.
package func parseToken(inFile file: String, path: String) throws(CommandFailure) -> NetworkToken {
    let text = try tokenText(inFile: file, path: path)
    guard !file.hasPrefix("/dev/") else { return try parseToken(text, path: path) }
    return try parseToken(
        text, path: path,
        fix: "copy the file from a machine that has it: `scp MACHINE:\(file) \(file)`")
}

/// Returns the meshes that a token may mean: an edgevpn token's depends on Kairos' `network_id`.
///
/// - Parameter file: `nil` for the environment's token, or else the installed one if it is readable.
package func candidateTokens(inFile file: String?, network: String?) throws(CommandFailure)
    -> [NetworkToken]
{
    let text =
        if let file { try tokenText(inFile: file, path: "--token-file") } else {
            NodeOption.token.environmentNames.lazy.compactMap {
                ProcessInput.current.environment[$0]
            }.first
                ?? (try? tokenText(inFile: InstalledService.tokenFile, path: "")) ?? ""
        }
    let tokens = [network ?? "", ""].map { try? EdgevpnToken.token(inAnyStyle: text, network: $0) }
    let others = [
        try? NetworkToken(anyFormat: text), file == nil ? CloudConfigInput.installedToken : nil,
    ]
    return (tokens + others).compactMap(\.self)
}

/// Reads a token from a file or a pipe, which can be read only once. `path` identifies the option
/// in error messages.
package func tokenText(inFile file: String, path: String) throws(CommandFailure) -> String {
    do throws(ReadFailure) {
        return try readSavedText(file, limit: 65_536)
    } catch {
        if (try? parseToken(file, path: path)) != nil || file.contains(NetworkToken.prefix) {
            throw .usageError(
                path, "expected a file name, but this is a token",
                fix: "save the token in a file and pass its path, or set EDGEVPN_TOKEN")
        }
        throw .usageError(
            path, "\(file) cannot be read: \(error.reason)", fix: "specify a readable file")
    }
}
