import ArgumentParser
import Operations

struct GuestCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "guest",
        abstract: "Let phones and laptops with the stock WireGuard app into the mesh.",
        discussion: """
              edgevpn-swift guest add phone

            prints a configuration and, on a terminal, a QR code for the app. The private key in it is \
            made here and kept nowhere: it is shown once.
            """,
        subcommands: [GuestAddCommand.self, List.self, Show.self, Remove.self],
        defaultSubcommand: List.self)

    struct List: AsyncParsableCommand, NodeCommand {
        static let operations: [any NodeOperation.Type] = [ListGuests.self]
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the guests, and the machine that serves each.",
            discussion: "Handshakes and bytes are known to the machine that serves the guest.")

        @OptionGroup var node: NodeOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let guests = try await node.ask(ListGuests())
            try output.show(guests) { guests.isEmpty ? "no guests" : guestTable(guests) }
        }
    }

    struct Show: AsyncParsableCommand, NodeCommand {
        static let operations: [any NodeOperation.Type] = [ShowGuest.self]
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract:
                "Print the [Peer] section with which a guest comes by a machine.",
            discussion: "The section replaces the one in the app; everything else stays.")

        @Argument(help: "The guest's name.") var name: String
        @Option(
            name: .long, help: "The machine to come by. Default: the one that is asked.")
        var via: String?
        @OptionGroup var endpoint: GuestEndpointOption
        @OptionGroup var node: NodeOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let access = try await node.ask(ShowGuest(name, via: via))
            let peer = GuestConfiguration(access, endpoint: try endpoint.value(for: access))
            try output.show(access) { peer.exitComment + peer.peerSection }
        }
    }

    struct Remove: AsyncParsableCommand, NodeCommand {
        static let operations: [any NodeOperation.Type] = [RemoveGuest.self]
        static let configuration = CommandConfiguration(
            commandName: "remove", abstract: "Remove a guest, whichever machine let it in.",
            discussion:
                "It is out at once where machines are reached, and later elsewhere.",
            aliases: ["rm"])

        @Argument(help: "The guest's name, or its public key.") var name: String
        @OptionGroup var node: NodeOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let guest = try await node.ask(RemoveGuest(name))
            try output.show(guest) { "removed: \(guest.name)" }
        }
    }
}

func guestTable(_ guests: [GuestModel]) -> String {
    table(
        ["GUEST", "IPV4", "IPV6", "SERVED BY", "HANDSHAKE", "RX", "TX", "ENDPOINT", "EXIT"],
        guests.map { guest in
            [
                guest.name, guest.ipv4 ?? "-", guest.ipv6, guest.member ?? "-",
                guest.lastHandshakeSeconds.map { "\(rounded($0, 0)) s ago" } ?? "-",
                guest.rxBytes.map(byteCount) ?? "-", guest.txBytes.map(byteCount) ?? "-",
                guest.endpoint ?? "-", guest.allowExit == true ? "allowed" : "-",
            ]
        })
}
