import ArgumentParser
import Enrollment
import NodeClient
import Operations

struct GuestCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "guest",
        abstract: "Connect phones and laptops that use the standard WireGuard app (beta).",
        discussion: """
            `guest add` prints a WireGuard configuration and, in a terminal, a QR code for the \
            app. The private key is generated locally, shown once and never stored.

            Examples:

              edgevpn-swift guest add phone
              edgevpn-swift guest add laptop --file laptop.conf
              edgevpn-swift guest remove phone
            """,
        subcommands: [GuestAddCommand.self, List.self, Show.self, Remove.self],
        defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the guests and the node that each guest connects to (beta).",
            discussion: "Handshake times and byte counts appear only on the node that the guest "
                + "connects to.")

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let guests = try await node.ask(ListGuests())
            try output.show(guests) { guests.isEmpty ? "no guests" : guestTable(guests) }
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract:
                "Print the [Peer] section that connects a guest through a node (beta).",
            discussion: "Replace the [Peer] section in the app with this output, and leave the "
                + "rest unchanged.")

        @Argument(help: "The guest's name.") var name: String
        @Option(help: "Connect the guest through this node. (default: the node that you query)")
        var via: String?
        @OptionGroup var endpoint: GuestEndpointOption
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let access = try await node.ask(ShowGuest(name, via: via))
            let peer = GuestConfiguration(
                access, endpoint: try GuestEndpoint(endpoint.endpoint).value(for: access))
            try output.show(access) { peer.exitComment + peer.peerSection }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract: "Remove a guest, regardless of which node added it (beta).",
            discussion:
                "Reachable nodes disconnect the guest immediately. Other nodes do so when "
                + "they reconnect.",
            aliases: ["rm", "delete"])

        @Argument(help: "The guest's name, or its public key.") var name: String
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let guest = try await node.ask(RemoveGuest(name))
            try output.show(guest) { "removed: \(guest.name)" }
        }
    }
}

/// The endpoint that a guest's client connects to.
struct GuestEndpointOption: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Set the address or DNS name that the app connects to. (default: the node's "
                + "own address)",
            valueName: "host[:port]"))
    var endpoint: String?
}
