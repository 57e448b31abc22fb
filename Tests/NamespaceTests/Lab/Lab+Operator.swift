import Foundation
import Testing

extension Lab {
    /// The directory in which ``operatorCommand(_:)`` saves and finds admin keys.
    var keyDirectory: String { "\(directory)/config/edgevpn" }

    /// A command line of the binary, for a user who has a key store.
    func operatorCommand(_ words: [String]) throws -> [String] {
        ["env", "XDG_CONFIG_HOME=\(directory)/config", try Lab.binary()] + words
    }
}

/// Returns the token or invitation among the lines that a command printed.
func tokenLine(in output: String) throws -> String {
    String(try #require(output.split(separator: "\n").first { $0.hasPrefix("evpn1") }, "\(output)"))
}

/// Returns the JSON object that follows a command's messages.
func jsonObject(in output: String) throws -> [String: Any] {
    let object = try? JSONSerialization.jsonObject(with: Data(output.drop { $0 != "{" }.utf8))
    return try #require(object as? [String: Any], "\(output)")
}

/// Returns the codes in the output of `doctor --json`.
func findingCodes(in output: String) throws -> Set<String> {
    let findings = try JSONSerialization.jsonObject(with: Data(output.utf8)) as? [[String: Any]]
    return Set((findings ?? []).compactMap { $0["code"] as? String })
}
