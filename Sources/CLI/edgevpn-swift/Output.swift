import JSONCoding
import ArgumentParser
import ClusterHost
import Configuration
import Daemon
import Glibc
import HTTPAPI
import LinuxIO
import MeshNode
import NetAddress
import ProcessSupport

/// `--json`, on every command that prints.
struct OutputOptions: ParsableArguments {
    @Flag(help: "Print JSON instead of text.")
    var json = false

    /// Prints `value` as JSON, or else the result of `text`.
    ///
    /// - Parameter isProse: whether to wrap the text on a terminal.
    func show(_ value: some Encodable, isProse: Bool = false, text: () -> String) throws {
        if json {
            write(bytes: try encodeJSON(value, pretty: true) + [10], to: STDOUT_FILENO)
        } else {
            let shown = isProse ? wrappedForTerminal(text(), on: STDOUT_FILENO) : text()
            if !shown.isEmpty { writeLine(shown) }
        }
    }
}

/// `--api`, on every command that talks to a running node.
struct APIOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Connect to the node's API at unix:PATH or HOST:PORT. You can also set EDGEVPN_API.",
            valueName: "address"))
    var api: String?

    /// Whether the operator has selected a node.
    var isExplicit: Bool { api != nil || getenv("EDGEVPN_API").map { $0.pointee != 0 } == true }

    /// Returns a client for the selected node.
    func client(timeout: Duration = .seconds(10)) throws -> APIClient {
        let fromEnvironment = getenv("EDGEVPN_API").map { String(cString: $0) } ?? ""
        let path = api == nil ? "EDGEVPN_API" : "--api"
        let text =
            api ?? (fromEnvironment.isEmpty ? "\(DefaultAPIAddress.forCommands)" : fromEnvironment)
        guard let address = try APIAddress(text) ?? Self.resolve(text, path) else {
            throw CommandFailure.usageError(
                path, "this is not a valid API address", fix: "use unix:/PATH or ADDRESS:PORT")
        }
        return APIClient(address, timeout: timeout, bearer: try APIToken.forClient(of: address))
    }

    /// Returns `nil` unless `text` has the form `HOST:PORT`.
    private static func resolve(_ text: String, _ path: String) throws(CommandFailure)
        -> APIAddress?
    {
        guard let (host, port) = splitHostPort(text), isSafeName(host) else { return nil }
        let found = HostResolver.addresses(of: host, port: port)
        guard let address = found.first(where: \.ip.isIPv4) ?? found.first else {
            throw .usageError(
                path, "cannot resolve \(quoted(host))",
                fix: "use its IP address, or reach another machine with --on MACHINE")
        }
        return .tcp(address)
    }

    /// Runs an operation on the selected node.
    func ask<Action: Operation>(_ operation: Action) async throws -> Action.Answer {
        try await client().ask(operation)
    }
}
