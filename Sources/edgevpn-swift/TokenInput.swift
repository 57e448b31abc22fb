import ArgumentParser
import Configuration
import Glibc
import MeshBase
import MeshNode

/// `--token` and `--token-file`, for the commands that look at a token.
struct TokenOptions: ParsableArguments {
    @Option(
        name: .long,
        help: ArgumentHelp(
            "Use this token. Prefer --token-file or EDGEVPN_TOKEN, because other users can "
                + "read the command line.",
            valueName: "token"))
    var token: String?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Read the token from this file. /dev/fd/N and /dev/stdin also work.", valueName: "file")
    )
    var tokenFile: String?

    /// The token that the user means, from the flags or the environment.
    func read() throws(CommandFailure) -> NetworkToken {
        let environment = ProcessInput.current.environment
        var text = token
        var path = "--token"
        if let tokenFile {
            guard text == nil else {
                throw .mistake(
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
            throw .mistake(
                "--token-file", "no token is specified",
                fix: "pass --token-file FILE or set EDGEVPN_TOKEN; to create a token, run "
                    + "`edgevpn-swift token new --nodes 3 > token`")
        }
        return try parseToken(text, path: path)
    }
}

/// Parses a token; `path` says where it stood.
func parseToken(
    _ text: String, path: String, fix: String = "copy the whole line that `token new` printed"
) throws(CommandFailure) -> NetworkToken {
    do throws(TokenProblem) {
        if let seeded = try PredecessorToken.token(from: text) { return seeded }
        return try NetworkToken(parsing: text)
    } catch {
        throw .mistake(path, "\(error)", fix: fix)
    }
}

/// Reads and parses the token in a file.
func parseToken(inFile file: String, path: String) throws(CommandFailure) -> NetworkToken {
    let text = try tokenText(inFile: file, path: path)
    guard !file.hasPrefix("/dev/") else { return try parseToken(text, path: path) }
    return try parseToken(
        text, path: path,
        fix: "copy the file from a machine that has it: `scp MACHINE:\(file) \(file)`")
}

/// Reads a token from a file or a pipe, which gives it once; `path` says where the file was named.
func tokenText(inFile file: String, path: String) throws(CommandFailure) -> String {
    do throws(ReadFailure) {
        return String(decoding: savedText(try readFile(file, limit: 65_536)), as: UTF8.self)
    } catch {
        if (try? parseToken(file, path: path)) != nil || file.contains(NetworkToken.prefix) {
            throw .mistake(
                path, "expected a file name, but this is a token",
                fix: "save the token in a file and pass its path, or set EDGEVPN_TOKEN")
        }
        throw .mistake(
            path, "\(file) cannot be read: \(error.reason)", fix: "specify a readable file")
    }
}

/// Why a file could not be read, in the system's words.
struct ReadFailure: Error {
    var reason: String
}

/// The first `limit` bytes of a file or a pipe.
func readFile(_ path: String, limit: Int) throws(ReadFailure) -> [UInt8] {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw ReadFailure(reason: String(cString: strerror(errno))) }
    defer { close(descriptor) }
    var result: [UInt8] = []
    var chunk = [UInt8](repeating: 0, count: 4_096)
    while result.count < limit {
        let count = Glibc.read(descriptor, &chunk, min(chunk.count, limit - result.count))
        if count < 0, errno == EINTR { continue }
        guard count >= 0 else { throw ReadFailure(reason: String(cString: strerror(errno))) }
        if count == 0 { break }
        result += chunk.prefix(count)
    }
    return result
}
