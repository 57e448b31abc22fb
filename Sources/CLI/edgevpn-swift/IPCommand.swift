import Administration
import ArgumentParser
import HTTPAPI
import Operations
import ProcessSupport

struct IPCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ip", abstract: "Print a machine's mesh addresses, one per line.")

    @Argument(help: "The machine's hostname, DNS name or node ID. (default: this machine)")
    var machine: String?
    @Flag(name: [.customShort("4"), .customLong("ipv4")], help: "Print only the IPv4 address.")
    var ipv4 = false
    @Flag(name: [.customShort("6"), .customLong("ipv6")], help: "Print only the IPv6 address.")
    var ipv6 = false
    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        var addresses = try await lookUp(with: node.client())
        if ipv4 != ipv6 { addresses[ipv4 ? "ipv6" : "ipv4"] = nil }
        guard !addresses.isEmpty else {
            throw CommandFailure.operating(
                "the machine has no such address yet",
                fix: "try again in a few seconds, or run `edgevpn-swift doctor` on it")
        }
        try output.show(addresses) {
            ["ipv4", "ipv6"].compactMap { addresses[$0] }.joined(separator: "\n")
        }
    }

    private func lookUp(with client: APIClient) async throws -> [String: String] {
        let status = try await client.ask(ShowStatus())
        var found: [String: String?] = ["ipv4": status.node.ipv4, "ipv6": status.node.ipv6]
        if let machine, let id = try await client.trust().members([machine], "ip").first?.id,
            id != status.node.id
        {
            let peer = status.peers.first { $0.id == id }
            found = ["ipv4": peer?.ipv4, "ipv6": peer?.ipv6]
        }
        return found.compactMapValues { $0 }
    }
}
