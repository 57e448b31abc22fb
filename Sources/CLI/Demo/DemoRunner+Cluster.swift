import JSONCoding
import Configuration
import Glibc
import HTTPAPI
import LinuxIO
import MeshBase
import NetAddress
import Operations
import ProcessSupport

extension DemoRunner {
    /// Waits until all nodes agree on the founder and its claim is certified.
    mutating func watchBootstrap() async throws -> String {
        try await wait(upTo: .seconds(90)) { show in
            await show.refresh()
            let clusters = show.statuses.compactMap { $0?.cluster }
            if let bad = clusters.first(where: { [.refused, .alarm].contains($0.phase) }) {
                throw StepFailure("\(bad.phase.rawValue): \(bad.reason ?? "")")
            }
            let founders = Set(clusters.compactMap(\.founder))
            guard clusters.count == show.lab.nodes.count,
                clusters.allSatisfy({ $0.founder != nil }), let founder = founders.first
            else {
                let reasons = clusters.compactMap(\.reason).filter { !$0.isEmpty }
                throw StepFailure(reasons.first ?? "no founder yet")
            }
            guard founders.count == 1 else {
                throw StepFailure("\(founders.count) founders: \(founders.sorted())")
            }
            let detail = try? await APIClient(show.lab.nodes[0].api).ask(ShowCluster())
            guard let claim = detail?.certificates.first(where: { $0.register == "claim" }) else {
                throw StepFailure("the founder's claim is not certified yet")
            }
            let name = show.hostname(of: founder)
            return "\(name) in generation \(claim.generation), signed by \(claim.signers.count) "
                + "of \(counted(show.lab.nodes.count, "voter"))"
        }
    }

    /// Waits until the servers are healthy over the mesh and all other nodes are agents.
    mutating func watchMembers() async throws -> String {
        let agents = lab.nodes.count - servers
        let wantedServers = servers
        return try await wait(upTo: .seconds(180)) { show in
            await show.refresh()
            let clusters = show.statuses.compactMap { $0?.cluster }
            let settled = clusters.count { [.ready, .joined].contains($0.phase) }
            let members = Set(clusters.map { ($0.members ?? []).sorted() })
            guard settled == show.lab.nodes.count, members.count == 1,
                let list = members.first, list.count == wantedServers
            else {
                throw StepFailure(
                    "\(settled) of \(show.lab.nodes.count) nodes joined, "
                        + "\(members.map(\.count).max() ?? 0) of \(wantedServers) servers")
            }
            guard clusters.allSatisfy({ ($0.agents ?? []).count == agents }) else {
                throw StepFailure("some agents have not joined yet")
            }
            for index in show.statuses.indices where show.isServer(index) {
                _ = try await show.etcdctl(on: index, ["endpoint", "health"])
            }
            let names = list.map { show.hostname(of: $0) }.sorted().joined(separator: ", ")
            return "\(list.count) healthy (\(names)), \(counted(agents, "agent"))"
        }
    }

    /// Writes a value through the founder's datastore and reads it through another server's.
    mutating func shareValue() async throws -> String {
        let founder = statuses.first { $0?.cluster.phase == .ready }??.node.id
        guard let writer = statuses.firstIndex(where: { $0?.node.id == founder }) else {
            throw StepFailure("no node reports that it is the founder")
        }
        let other = statuses.indices.first { $0 != writer && isServer($0) }
        let reader = other ?? writer
        return try await wait(upTo: .seconds(30)) { show in
            _ = try await show.etcdctl(on: writer, ["put", "greeting", "hello from the mesh"])
            let text = try await show.etcdctl(
                on: reader, ["get", "greeting", "--print-value-only"])
            guard text.contains("hello from the mesh") else {
                throw StepFailure("the value has not replicated yet")
            }
            return "\(show.lab.nodes[writer].hostname) wrote it, "
                + "\(show.lab.nodes[reader].hostname) read it"
        }
    }

    private func isServer(_ index: Int) -> Bool {
        guard let status = statuses[index] else { return false }
        return status.cluster.members?.contains(status.node.id) == true
    }

    private func hostname(of id: String) -> String {
        let node = zip(lab.nodes, statuses).first { $0.1?.node.id == id }
        return node?.0.hostname ?? shortID(id)
    }

    /// Runs etcdctl in a node's namespace against the node's own member.
    private func etcdctl(on index: Int, _ arguments: [String]) async throws -> String {
        let node = lab.nodes[index]
        let lab = lab
        guard let ipv4 = statuses[index]?.node.ipv4 else {
            throw StepFailure("\(node.hostname) has no IPv4 address")
        }
        let files = "\(node.state)/cluster"
        let command =
            [
                "etcdctl", "--endpoints", "https://\(ipv4):2379", "--cacert", "\(files)/ca.crt",
                "--cert", "\(files)/node.crt", "--key", "\(files)/node.key",
                "--command-timeout", "5s",
            ] + arguments
        return try await onThread {
            do throws(CommandFailure) {
                return try lab.run(command, in: node, variables: ["ETCDCTL_API": "3"])
            } catch {
                // The step retries only this kind of error.
                throw StepFailure(error.description)
            }
        }
    }

    /// Measures TCP throughput from the first node to the last for three seconds.
    mutating func measure() async throws -> String {
        let last = lab.nodes.count - 1
        guard let target = addresses(of: last).first else {
            throw StepFailure("no address")
        }
        screen.progress(current, "measuring for 3 s", nodes: nodeLines)
        if isInstalled("iperf3") {
            return try await measureWithIperf(from: lab.nodes[0], to: lab.nodes[last], target)
        }
        let address = SocketAddress(ip: target, port: 5_201)
        let sink = try await onThread(in: lab.nodes[last].namespace) { try ByteSink(at: address) }
        async let sent: Void = onThread(in: lab.nodes[0].namespace) {
            try sendZeros(to: address, for: .seconds(3))
        }
        let (bytes, seconds) = try await onThread { try sink.drain() }
        try await sent
        let megabits = Double(bytes) * 8 / max(seconds, 0.001) / 1e6
        return describe(megabits, "built-in TCP test")
    }

    private struct IperfReport: Codable {
        struct End: Codable {
            struct Sum: Codable {
                var bits_per_second: Double
            }

            var sum_received: Sum
        }

        var end: End
    }

    private func measureWithIperf(from client: DemoNode, to server: DemoNode, _ target: IPAddress)
        async throws -> String
    {
        let lab = lab
        let listener = try lab.start(
            ["iperf3", "--server", "--one-off", "--bind", "\(target)"], in: server, log: nil)
        defer { kill(listener.pid, SIGKILL) }
        // The server does not signal that it is listening, so the client retries.
        for attempt in 1...20 {
            try await pause()
            do {
                let text = try await onThread {
                    try lab.run(
                        ["iperf3", "--client", "\(target)", "--time", "3", "--json"], in: client)
                }
                let report = try decodeJSON(IperfReport.self, from: Array(text.utf8))
                return describe(report.end.sum_received.bits_per_second / 1e6, "iperf3, TCP")
            } catch {
                if attempt == 20 { throw StepFailure("iperf3: \(error)") }
            }
        }
        throw StepFailure("iperf3 did not start")
    }

    private func describe(_ megabits: Double, _ method: String) -> String {
        "\(rounded(megabits, 0)) Mbit/s from \(lab.nodes[0].hostname) to "
            + "\(lab.nodes[lab.nodes.count - 1].hostname) (\(method))"
    }
}
