import ArgumentParser
import Configuration
import NetAddress
import NodeClient
import Operations
import ProcessSupport

struct DNSCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dns", abstract: "List and manage the mesh's DNS records.",
        discussion: """
            Every node gets a DNS name automatically. You can publish additional records from any \
            node. All members see them, and only the node that published a record can delete it. \
            Names are relative to the mesh's zone. End a name with a dot if it is outside the \
            zone.

            Examples:

              edgevpn-swift dns add printer 192.168.7.9
              edgevpn-swift dns add www CNAME alpha
              edgevpn-swift dns add '*.apps' A 10.1.0.7
              edgevpn-swift dns service add _http._tcp 80 --name Wiki --text path=/wiki
            """,
        subcommands: [List.self, Add.self, Remove.self, DNSServiceCommand.self, Counters.self],
        defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the nodes' DNS names and all published records.")

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        private struct Listing: Encodable {
            var names: [NameModel]
            var records: [NameRecordModel]
        }

        func run() async throws {
            let client = try node.client()
            let listing = Listing(
                names: try await client.ask(ListNames()),
                records: try await client.ask(ListRecords()))
            try output.show(listing) { nameTables(listing.names, listing.records) }
            warn(about: listing.records)
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Publish a DNS record from this node.")

        @Argument(
            help: "A name relative to the zone, @, *.NAME, or a pattern such as /web-[0-9]+/.")
        var name: String
        @Argument(
            help: ArgumentHelp(
                """
                One or more IP addresses, or a record type: A, AAAA, CNAME, PTR, MX, TXT, SRV, \
                NAPTR, CAA, TLSA, SVCB, HTTPS or TYPEn.
                """, valueName: "address|type"))
        var type: String
        @Argument(parsing: .remaining, help: "The record data, in zone file format.")
        var data: [String] = []
        @Option(help: "Set the record's TTL in seconds. (default: 20)") var ttl: UInt32?
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func validate() throws {
            if data.isEmpty, IPAddress(type) == nil {
                throw ValidationError(
                    "\(quoted(type)) is not an IP address; specify an address, or a record "
                        + "type and its data: `dns add \(name) CNAME alpha`")
            }
        }

        func run() async throws {
            let addresses = ([type] + data).compactMap { IPAddress($0) }
            let wanted =
                addresses.count == data.count + 1
                ? addresses.map { ($0.isIPv4 ? "A" : "AAAA", "\($0)") }
                : [(type, recordText(type, data))]
            let client = try node.client()
            var records: [NameRecordModel] = []
            for (type, text) in wanted {
                records = try await client.ask(
                    PublishRecord(name: name, type: type, data: text, ttl: ttl))
            }
            try output.show(records) { recordTable(records) }
            warn(about: records)
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Delete DNS records that this node published.",
            aliases: ["remove", "delete"])

        @Argument(help: "The record's name, as it was published.") var name: String
        @Argument(help: "Delete only records of this type.") var type: String?
        @Argument(parsing: .remaining, help: "Delete only the record with this data.")
        var data: [String] = []
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let wanted = type.flatMap { self.data.isEmpty ? nil : recordText($0, self.data) }
            let records = try await node.ask(DeleteRecords(name, type: type, data: wanted))
            try output.show(records) {
                "deleted: " + counted(records.count, "record")
            }
        }
    }

    struct Counters: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "counters",
            abstract: "Show the DNS server's query statistics since it started.")

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let counters = try await node.ask(ShowDNSCounters())
            try output.show(counters) { counterTable(counters) }
        }
    }
}

/// Prints warnings about unreachable record addresses to standard error.
private func warn(about records: [NameRecordModel]) {
    for warning in records.compactMap(\.warning) { printError("warning: \(warning.printable)") }
}
