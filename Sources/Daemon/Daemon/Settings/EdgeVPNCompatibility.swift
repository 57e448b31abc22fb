import Configuration
import Kairos
import MeshBase
import MeshNode
import ProcessSupport
import YAML

/// Supports edgevpn's command line and configuration files.
package enum EdgeVPNCompatibility {
    /// Translates edgevpn's arguments. If they request a new network, prints it and exits.
    package static func arguments(_ input: ProcessInput) throws(CommandFailure) -> [String] {
        guard
            let translated = EdgeVPNArguments(input.arguments, environment: input.environment)
        else { return input.arguments }
        warn(aboutIgnored: translated.idle)
        switch translated.request {
        case .run(let arguments): return arguments
        case .unsupported(let command, let fix):
            throw .usageError(command, "this command of edgevpn has no equivalent", fix: fix)
        case .newNetwork(let isToken, let interval):
            var random = SystemRandomNumberGenerator()
            let file = EdgevpnToken.newFile(interval: interval, random: &random)
            try printNewNetwork(isToken ? Array(file.utf8).base64 + "\n" : file)
            exitProgram(.done)
        }
    }

    /// Prints a text that contains the secrets of a new network.
    package static func printNewNetwork(_ text: String) throws(CommandFailure) {
        try makeOutputPrivate()
        print(text, terminator: "")
        printError(
            "note: anyone who has this token has full control of the mesh; `edgevpn-swift "
                + "token new` keeps the admin key separate")
    }

    /// Prints one warning for all edgevpn settings that have no effect.
    package static func warn(aboutIgnored names: [String]) {
        guard !names.isEmpty else { return }
        ProcessLog.log(
            .warning,
            "edgevpn's \(names.joined(separator: ", ")) "
                + "\(names.count == 1 ? "has" : "have") no effect in edgevpn-swift")
    }

    package static func newToken() -> String {
        var random = SystemRandomNumberGenerator()
        return Array(EdgevpnToken.newFile(random: &random).utf8).base64
    }

    /// Returns the token for an edgevpn configuration file, or `nil` for any other file.
    package static func token(inFile text: String, at path: String) throws(CommandFailure)
        -> String?
    {
        // A truncated file may not be valid YAML.
        let entries = try? readYAMLEntries(text, file: path)
        let isNetwork = ["otp", "rendezvous"].contains { key in
            entries?.contains { $0.key == key } ?? ("\n" + text).contains("\n\(key):")
        }
        guard isNetwork else { return nil }
        let token = Array(text.utf8).base64
        guard (try? EdgevpnToken.token(inAnyStyle: token)) != nil else {
            throw .usageError(
                path, "this edgevpn configuration file has missing or truncated keys",
                fix: "copy the whole file that `edgevpn -g` printed")
        }
        return token
    }
}
