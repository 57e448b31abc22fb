import ArgumentParser
import Configuration
import Daemon
import Glibc
import MeshBase
import MeshNode
import ProcessSupport

/// `--token` and `--token-file`, for commands that read a token.
struct TokenOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Use this token. Prefer --token-file or EDGEVPN_TOKEN, because other users can "
                + "read the command line.",
            valueName: "token"))
    var token: String?

    @Option(
        help: ArgumentHelp(
            "Read the token from this file. /dev/fd/N and /dev/stdin also work.", valueName: "file")
    )
    var tokenFile: String?

    /// Reads the token from the flags or the environment.
    func read() throws(CommandFailure) -> NetworkToken {
        let environment = ProcessInput.current.environment
        var text = token
        var path = "--token"
        if let tokenFile {
            guard text == nil else {
                throw .usageError(
                    "--token-file", "both a token and a token file are specified",
                    fix: "use only one of them")
            }
            return try parseToken(inFile: tokenFile, path: "--token-file")
        }
        for name in ["EDGEVPN_TOKEN", "EDGEVPNTOKEN"] where text == nil {
            guard let value = environment[name], !value.isEmpty else { continue }
            text = value
            path = name
        }
        guard let text else {
            throw .usageError(
                "--token-file", "no token is specified",
                fix: "pass --token-file FILE or set EDGEVPN_TOKEN; to create a token, run "
                    + "`edgevpn-swift token new --nodes 3 > token`")
        }
        return try parseToken(text, path: path)
    }
}
