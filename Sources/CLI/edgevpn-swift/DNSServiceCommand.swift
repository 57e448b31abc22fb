import ArgumentParser
import NodeClient
import Operations
import ProcessSupport

/// Manages DNS-SD services (RFC 6763).
struct DNSServiceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "service", abstract: "Manage services for DNS service discovery (DNS-SD).",
        subcommands: [Add.self, Remove.self])

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Publish a DNS-SD service from this node.")

        @OptionGroup var service: ServiceOptions
        @Argument(help: "The port that the service listens on.") var port: UInt16
        @Option(help: "Add a KEY=VALUE pair to the TXT record. Can be repeated.")
        var text: [String] =
            []
        @Option(help: "Set the host that runs the service. (default: this machine)")
        var host: String?
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let client = try node.client()
            let own = try await client.ask(ShowStatus()).node.hostname
            let instance = service.instance(own)
            let texts = text.isEmpty ? "\"\"" : text.map(quotedForZone).joined(separator: " ")
            var records: [NameRecordModel] = []
            for (name, type, data) in [
                (instance, "SRV", "0 0 \(port) \(host ?? own)"), (instance, "TXT", texts),
                (service.type, "PTR", instance),
            ] {
                records += try await client.ask(PublishRecord(name: name, type: type, data: data))
                    .filter { $0.type == type }
            }
            try output.show(records) { recordTable(records) }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Delete a DNS-SD service that this node published.",
            aliases: ["remove", "delete"])

        @OptionGroup var service: ServiceOptions
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let client = try node.client()
            let instance = service.instance(try await client.ask(ShowStatus()).node.hostname)
            let records =
                try await client.ask(DeleteRecords(service.type, type: "PTR", data: instance))
                + client.ask(DeleteRecords(instance))
            try output.show(records) { "deleted: " + counted(records.count, "record") }
        }
    }
}

/// Identifies a service.
struct ServiceOptions: ParsableArguments {
    @Argument(help: "The service type, for example _http._tcp.") var type: String
    @Option(help: "Set the service's display name. (default: this node's hostname)")
    var name: String?

    func validate() throws {
        let parts = type.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 2, parts[0].hasPrefix("_"), parts[0].count > 1,
            ["_tcp", "_udp"].contains(parts[1].lowercased())
        else {
            throw ValidationError("\(type) is not a service type; use _NAME._tcp or _NAME._udp")
        }
        if let name, !(1...63).contains(name.utf8.count) {
            throw ValidationError("a service name must be 1 to 63 bytes long")
        }
    }

    func instance(_ hostname: String) -> String { serviceInstance(name ?? hostname, type: type) }
}
