import ArgumentParser
import Configuration
import NodeClient
import Operations
import ProcessSupport

struct ExposeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "expose",
        abstract: "Make a service that listens on 127.0.0.1 reachable from the mesh.",
        discussion: """
            Members connect to the service at this node's DNS name. The port stays exposed until \
            you remove it, even across restarts. A service that listens on all addresses is \
            reachable without this command.

            Examples:

              edgevpn-swift expose tcp/8080       # members connect to port 8080
              edgevpn-swift expose tcp/80=8080    # members connect to port 80
              edgevpn-swift expose list
              edgevpn-swift expose rm tcp/80
            """,
        subcommands: [Add.self, List.self, Remove.self], defaultSubcommand: Add.self)

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Expose a port. You can omit `add`.")

        @Argument(
            help: ArgumentHelp(
                "tcp/PORT or udp/PORT. Append =PORT if the service listens on a different port.",
                valueName: "port"))
        var ports: [String]
        @Flag(
            help: """
                Send the client's address to the service in a PROXY protocol version 1 header. \
                Without it, all connections appear to come from 127.0.0.1.
                """)
        var proxyProtocol = false
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let wanted = try ports.map { text in
                guard var port = ExposedPort(text) else {
                    throw CommandFailure.usageError(
                        "PORT", "\(quoted(text)) is not a valid port",
                        fix:
                            "use a value such as tcp/8080, or tcp/80=8080 to forward port "
                            + "80 to 8080"
                    )
                }
                port.usesProxyProtocol = proxyProtocol
                return port
            }
            let client = try node.client()
            var exposed: [ExposedPortModel] = []
            for port in wanted { exposed.append(try await client.ask(ExposePort(port))) }
            try output.show(exposed, isProse: true) {
                exposed.map(describe).joined(separator: "\n")
            }
        }

        private func describe(_ port: ExposedPortModel) -> String {
            let location = "members reach it at \(port.address)"
            let client = proxyProtocol ? "" : "; connections appear to come from 127.0.0.1"
            return port.state == .open || port.state == .idle
                ? "\(port.words); \(location)\(client)" : port.words
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the exposed ports.")

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let ports = try await node.ask(ListExposedPorts())
            try output.show(ports) { exposedPortTable(ports) }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Stop exposing a port and close its connections.",
            aliases: ["remove", "delete"])

        @Argument(help: "The exposed port, for example tcp/80.") var port: String
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            guard let exposed = ExposedPort(port) else {
                throw CommandFailure.usageError(
                    "PORT", "\(quoted(port)) is not a valid port",
                    fix: "use a value such as tcp/8080")
            }
            let answer = try await node.ask(RemoveExposedPort(exposed.port))
            try output.show(answer) { "\(exposed.port.text) is no longer exposed" }
        }
    }
}
