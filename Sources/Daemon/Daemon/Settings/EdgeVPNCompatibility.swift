import Configuration
import Kairos
import MeshBase
import MeshNode
import ProcessSupport

/// What people who know edgevpn type and have in their files.
package enum EdgeVPNCompatibility {
    /// The arguments in this program's own words; ends the program where they ask for a new network.
    package static func arguments(_ input: ProcessInput) -> [String] {
        guard
            let translated = EdgeVPNArguments(input.arguments, environment: input.environment)
        else { return input.arguments }
        warn(ofIdle: translated.idle)
        switch translated.request {
        case .run(let arguments): return arguments
        case .newNetwork(let isToken, let interval):
            var random = SystemRandomNumberGenerator()
            let file = PredecessorToken.newFile(interval: interval, random: &random)
            print(isToken ? Array(file.utf8).base64 : file, terminator: isToken ? "\n" : "")
            printError(
                "note: anyone who has this token has full control of the mesh; `edgevpn-swift "
                    + "token new` keeps the admin key separate")
            exitProgram(.done)
        }
    }

    /// One warning for everything of edgevpn's that has no effect.
    package static func warn(ofIdle names: [String]) {
        guard !names.isEmpty else { return }
        printError(
            "warning: edgevpn's \(names.joined(separator: ", ")) "
                + "\(names.count == 1 ? "has" : "have") no effect in edgevpn-swift")
    }

    package static func newToken() -> String {
        var random = SystemRandomNumberGenerator()
        return Array(PredecessorToken.newFile(random: &random).utf8).base64
    }

    /// The token that a configuration file of edgevpn stands for; `nil` for any other file.
    package static func token(inFile text: String, at path: String) throws(CommandFailure)
        -> String?
    {
        let isNetwork = text.split(separator: "\n").contains { $0.hasPrefix("otp:") }
        guard isNetwork else { return nil }
        let token = Array(text.utf8).base64
        guard (try? PredecessorToken.token(from: token)) != nil else {
            throw .mistake(
                path, "this edgevpn configuration file has missing or truncated keys",
                fix: "copy the whole file that `edgevpn -g` printed")
        }
        return token
    }
}
