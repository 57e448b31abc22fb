import ArgumentParser
import NodeClient
import Operations
import ProcessSupport

struct PingCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ping", abstract: "Ping a peer through its tunnel.",
        discussion: """
            The probes are sent inside the tunnel and need neither a TUN interface nor root. \
            Exits with status 0 if the peer responds at least once, and 1 otherwise. If the access \
            policy does not allow ping, the command names the missing rule and exits with status 1.

            Example:

              edgevpn-swift ping beta --count 10
            """)

    @Argument(help: "The peer's hostname, DNS name, address or node ID.")
    var target: String

    @Option(help: "Send this many probes.")
    var count = 4

    @Option(help: "Wait this many milliseconds between probes.")
    var interval = 1_000

    @Option(help: "Wait this many milliseconds for each response.")
    var timeout = 1_000

    @OptionGroup var targets: TargetOptions
    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    func validate() throws {
        for (name, value, range) in [
            ("count", count, 1...100_000), ("interval", interval, 0...3_600_000),
            ("timeout", timeout, 1...60_000),
        ] where !range.contains(value) {
            throw ValidationError(
                "--\(name) is \(value); use a number from \(range.lowerBound) to "
                    + "\(range.upperBound)")
        }
    }

    func run() async throws {
        let fleet = try await targets.fleet(node)
        if let fleet, fleet.single == nil {
            return try await run(on: fleet)
        }
        let client = try fleet?.single ?? node.client(timeout: .milliseconds(timeout + 5_000))
        var replies: [PingModel] = []
        for sequence in 1...count {
            if sequence > 1 { try await Task.sleep(for: .milliseconds(interval)) }
            let reply = try await client.ask(PingMachine(node: target, timeoutMs: timeout))
            replies.append(reply)
            if !output.json { print(PingText.reply(reply, sequence, target: target)) }
            if reply.denied != nil { break }
        }
        if output.json { try output.show(replies) { "" } }
        let answered = replies.compactMap(\.rttMs)
        if !output.json { print(PingText.summary(answered, sent: replies.count)) }
        if let denied = replies.last?.denied {
            throw CommandFailure.operating(
                ((answered.isEmpty ? "" : "the tunnel works, but ") + denied.text).printable,
                fix: denied.fix?.printable ?? "run `edgevpn-swift access show`")
        }
        if answered.isEmpty {
            throw CommandFailure.operating(
                "no answer from \(target)", fix: "run `edgevpn-swift peers` to check its state")
        }
    }

    private func run(on fleet: Fleet) async throws {
        let results = await fleet.map { [count, interval, target, timeout] client in
            var replies: [PingModel] = []
            for sequence in 1...count {
                if sequence > 1 { try await Task.sleep(for: .milliseconds(interval)) }
                replies.append(try await client.ask(PingMachine(node: target, timeoutMs: timeout)))
            }
            return replies
        }
        try output.show(fleet: results) {
            $0.contains { $0.rttMs != nil && $0.denied == nil }
        } text: {
            FleetText.table($0, ["PATH", "RESULT"]) { replies in
                [
                    [
                        replies.last?.path?.rawValue ?? "-",
                        replies.last?.denied?.text
                            ?? PingText.summary(replies.compactMap(\.rttMs), sent: count),
                    ]
                ]
            }
        }
    }
}
