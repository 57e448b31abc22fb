import ArgumentParser
import Daemon
import Enrollment
import Glibc
import HTTPAPI
import NetAddress
import Operations
import ProcessSupport

struct UICommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ui", abstract: "Print a one-time login URL for the node's web page (beta).",
        discussion: """
            The node serves the page until every login and session has expired. A user with \
            read-only access to the API gets a read-only login.

            To open the page of a remote machine, forward its port:

              ssh -L 8080:127.0.0.1:8080 root@MACHINE
              edgevpn-swift ui --listen 127.0.0.1:8080
            """)

    @Flag(help: "Create a login that cannot change anything.")
    var readOnly = false
    @Option(
        help: ArgumentHelp(
            "Serve the page on this address, with plain HTTP. (default: a free port on 127.0.0.1)",
            valueName: "address:port"))
    var listen: String?
    @Flag(help: "End all logins and sessions, and stop serving the page.")
    var close = false
    @Flag(
        help:
            "Keep running, and confirm and sign here what the page proposes. Requires the admin key."
    )
    var admin = false
    @Option(
        help: ArgumentHelp(
            "With --admin, read the mesh's token for invitations from this file.", valueName: "file"
        ))
    var tokenFile: String?
    @OptionGroup var key: AdminKeyOptions
    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        if close {
            guard !readOnly, listen == nil else {
                throw CommandFailure.usageError(
                    "--close", "this flag creates no login", fix: "omit --read-only and --listen")
            }
            return try output.show(try await node.ask(CloseWebPage())) { "closed the web page" }
        }
        guard admin else { return try show(await createLogin()) }
        guard !readOnly, isatty(STDIN_FILENO) == 1 else {
            throw CommandFailure.usageError(
                "--admin", "this flag needs a terminal and full access",
                fix: "run it on a terminal, without --read-only")
        }
        let terminal = try await AdminTerminal(
            node.client(), keyFile: key.adminKey, tokenFile: tokenFile)
        try show(await createLogin())
        printError("waiting for the page; press Ctrl-C to stop")
        try await terminal.run {
            ($0 as? APIClientError).map { CommandFailure($0).description } ?? "\($0)"
        }
    }

    private func show(_ login: LoginModel) throws {
        try output.show(login) { login.url }
        guard !output.json else { return }
        printError(
            "note: this URL grants \(login.readOnly ? "read-only" : "full") access; it works once, "
                + "within \(login.expiresInSeconds / 60) minutes")
        if let address = listen.flatMap({ SocketAddress($0) }), !address.ip.isLoopback {
            printError(
                "warning: the page uses plain HTTP; open it only through the mesh or another "
                    + "network that you trust")
        }
    }

    private func createLogin() async throws -> LoginModel {
        let client = try node.client()
        do throws(APIClientError) {
            return try await client.ask(CreateLogin(listen: listen, readOnly: readOnly))
        } catch {
            guard case .answered(let problem) = error else { throw error }
            guard problem.kind == .refused, listen == nil else { throw error }
        }
        return try await client.ask(CreateReadOnlyLogin())
    }
}
