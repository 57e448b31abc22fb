import JSONCoding
import Bootstrap
import Configuration
import FoundationEssentials
import Glibc
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import NetAddress
import Operations
import ProcessSupport

extension DemoRunner {
    /// Creates the namespaces and a token with a bootstrap policy for exactly these nodes.
    mutating func prepare() async throws -> String {
        let lab = lab
        try await onThread { try lab.build() }
        let token = try await makeToken()
        let descriptor = open(tokenFile, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw StepFailure.system("create the token file") }
        write(bytes: Array(token.text.utf8), to: descriptor)
        close(descriptor)
        let location = lab.isDurable ? "" : ", with state on volatile storage"
        if cluster == .etcd, !lab.isDurable {
            throw StepFailure(
                "nodes cannot vote with their state directory on tmpfs or overlayfs; set "
                    + "TMPDIR to a directory on a persistent disk, or pass --cluster none")
        }
        return
            "\(counted(lab.nodes.count, "node")) on one bridge, mesh \(token.meshID.hex.prefix(8))\(location)"
    }

    private var tokenFile: String { "\(lab.directory)/token" }

    private func makeToken() async throws -> NetworkToken {
        var request = TokenRequest()
        request.name = "demo"
        request.dht = .off
        if cluster == .etcd {
            var mode = BootstrapPolicy.Mode.count
            if lab.nodes.count == 1 {
                // A single voter bootstraps automatically only if the token designates it.
                let text = try lab.run(
                    [program, "id", "--json", "--state-dir", lab.nodes[0].state], in: lab.nodes[0])
                // The output includes standard error, where warnings may come first.
                let json = Array(text.drop { $0 != "{" }.utf8)
                let digits = (try? decodeJSON([String: String].self, from: json))?["id"] ?? ""
                guard let id = Bytes32(hex: digits) else {
                    throw StepFailure("`id --json` printed no node ID: \(text)")
                }
                mode = .designated(NodeID(id))
            }
            request.policy = BootstrapPolicy(
                mode: mode, voterLimit: lab.nodes.count, servers: servers)
        }
        var random = SystemRandomNumberGenerator()
        return try NetworkToken.make(request, random: &random).token
    }

    /// The path of this executable.
    private var program: String { SystemFile.linkTarget("/proc/self/exe") ?? "" }

    mutating func startNodes() async throws -> String {
        for node in lab.nodes {
            let arguments = [
                program, "up", "--token-file", tokenFile, "--state-dir", node.state,
                "--hostname", node.hostname, "--api", "\(node.api)", "--dht", "off",
                "--dns-integration", "off",
                "--cluster", cluster.choice, "--log-level", "info",
            ]
            children.append(try lab.start(arguments, in: node, log: node.log))
        }
        started = SystemClock.boot()
        return try await wait(upTo: .seconds(20)) { show in
            await show.refresh()
            let answering = show.statuses.count { $0 != nil }
            guard answering == show.lab.nodes.count else {
                throw StepFailure("\(answering) of \(show.lab.nodes.count) running")
            }
            return "\(counted(answering, "process", "processes")), each with its own API socket"
        }
    }

    mutating func claimAddresses() async throws -> String {
        try await wait(upTo: .seconds(30)) { show in
            await show.refresh()
            let nodes = show.statuses.compactMap { $0?.node }
            let claimed = nodes.compactMap(\.ipv4)
            guard claimed.count == show.lab.nodes.count, Set(claimed).count == claimed.count else {
                throw StepFailure("\(Set(claimed).count) distinct IPv4 addresses")
            }
            guard Set(nodes.compactMap(\.ipv6)).count == nodes.count else {
                throw StepFailure("IPv6 addresses are missing")
            }
            return claimed.joined(separator: ", ")
        }
    }

    mutating func findPeers() async throws -> String {
        let wanted = lab.nodes.count - 1
        return try await wait(upTo: .seconds(30)) { show in
            await show.refresh()
            let counts = show.statuses.map { $0?.peers.count { $0.state == .alive } ?? 0 }
            guard counts.allSatisfy({ $0 == wanted }) else {
                let seen = counts.map(String.init).joined(separator: ", ")
                throw StepFailure("live peers per node: \(seen); expected \(wanted)")
            }
            return "every node has \(counted(wanted, "live peer"))"
        }
    }

    /// Pings both addresses of every other node from every node.
    mutating func pingAllPairs() async throws -> String {
        let detail = try await wait(upTo: .seconds(30)) { show in
            await show.refresh()
            var count = 0
            for (index, node) in show.lab.nodes.enumerated() {
                let targets = show.statuses.indices.filter { $0 != index }
                    .flatMap { show.addresses(of: $0) }
                guard targets.count == 2 * (show.lab.nodes.count - 1) else {
                    throw StepFailure("addresses are missing")
                }
                try await onThread(in: node.namespace) { try targets.forEach(echo) }
                count += targets.count
            }
            return "\(count) pings between all pairs, over IPv4 and IPv6"
        }
        await refresh()
        let handshakes = statuses.compactMap { $0 }
            .reduce(0) { $0 + $1.peers.count { $0.lastHandshakeSeconds != nil } }
        return "\(detail); \(handshakes) handshakes"
    }

    /// Resolves every node's name on every node's DNS server.
    mutating func resolveNames() async throws -> String {
        try await wait(upTo: .seconds(30)) { show in
            await show.refresh()
            var count = 0
            for (index, node) in show.lab.nodes.enumerated() {
                guard let own = show.addresses(of: index).first else {
                    throw StepFailure("\(node.hostname) has no address")
                }
                let server = SocketAddress(ip: own, port: 53)
                let wanted = show.lab.nodes.indices.map {
                    ("\(show.lab.nodes[$0].hostname).demo.internal", show.addresses(of: $0))
                }
                try await onThread(in: node.namespace) {
                    for (name, addresses) in wanted {
                        let found =
                            try lookUp(name, ipv4: true, at: server)
                            + lookUp(name, ipv4: false, at: server)
                        guard Set(found) == Set(addresses) else {
                            throw StepFailure("\(name) resolves to \(found) on \(server)")
                        }
                    }
                }
                count += 2 * wanted.count
            }
            return "\(count) correct A and AAAA responses from the nodes' DNS servers"
        }
    }

    /// Writes a ledger entry on the first node and reads it on the last.
    mutating func shareEntry() async throws -> String {
        let value = "written at \(started.map { "\($0)" } ?? "the start")"
        let writer = lab.nodes[0]
        let reader = lab.nodes[lab.nodes.count - 1]
        _ = try await APIClient(writer.api).ask(
            PutEntry(bucket: "demo", key: "greeting", value: Array(value.utf8)))
        return try await wait(upTo: .seconds(30)) { _ in
            let entries = try? await APIClient(reader.api).ask(
                ListEntries(bucket: "demo", key: "greeting"))
            guard entries?.first?.value == value else {
                throw StepFailure("\(reader.hostname) has not received the entry yet")
            }
            return "\(writer.hostname) wrote it, \(reader.hostname) read it"
        }
    }

    /// Returns the mesh IPv4 and IPv6 addresses that a node has reported.
    func addresses(of index: Int) -> [IPAddress] {
        let node = statuses[index]?.node
        return [node?.ipv4, node?.ipv6].compactMap { $0 }.compactMap { IPAddress($0) }
    }
}
