import Foundation

/// One-off measurements that have no comparison.
extension Lab {
    func facts(_ programs: BenchmarkBinaries) throws -> [(String, String)] {
        let rest = try measureIdleNode(programs.binary, peers: 10)
        var facts = [
            (
                "resident memory, idle tunnel with 1,000 peers, MiB",
                String(format: "%.1f", try manyPeers(programs.binary, count: 1000))
            ),
            (
                "resident memory, idle node with ten peers, MiB",
                String(format: "%.1f", rest[.idleMemory] ?? .nan)
            ),
            (
                "CPU, idle node with ten peers, % of a core",
                String(format: "%.3f", rest[.idleShare] ?? .nan)
            ),
        ]
        let words = processor.map { ["taskset", "-c", "\($0)"] } ?? []
        for line in try execute(words + [programs.micro]).output.split(separator: "\n") {
            let parts = line.split(separator: ":", maxSplits: 1).map(String.init)
            if parts.count == 2 {
                facts.append((parts[0], parts[1].trimmingCharacters(in: .whitespaces)))
            }
        }
        return facts
    }

    /// Returns the resident memory of a tunnel with `count` peers, none of which responds.
    private func manyPeers(_ binary: String, count: Int) throws -> Double {
        let path = "\(directory)/many.conf"
        var text = """
            [Interface]
            PrivateKey = \(try KeyPair().secret)
            ListenPort = 7110
            Address = 10.212.0.1/16

            """
        for number in 0..<count {
            let key = Data((0..<32).map { _ in UInt8.random(in: 0...255) }).base64EncodedString()
            text += """
                [Peer]
                PublicKey = \(key)
                AllowedIPs = 10.212.\(number / 250 + 1).\(number % 250)/32
                Endpoint = 192.0.2.1:\(1000 + number)

                """
        }
        try write(text, to: path)
        let process = try start(
            inside(.a, [binary, "tunnel", "--config", path, "--interface", "many0"]), log: "many")
        let candidate = Candidate(name: "many", suite: "", target: "", processes: [process])
        try waitForDevice("many0", .a)
        Thread.sleep(forTimeInterval: 3)
        guard let memory = candidate.residentMebibytes() else {
            throw Failure("the tunnel with many peers ended\n" + logs())
        }
        kill(process, SIGTERM)
        return memory
    }

    /// Measures an idle node in a whose `peers` idle peers all run in b.
    private func measureIdleNode(_ binary: String, peers: Int) throws -> [Metric: Double] {
        let token = try newToken(binary: binary, file: "rest-token")
        let port = 7120
        let one = try start(
            inside(
                .a,
                nodeArguments(
                    binary: binary, token: token, name: "rest0", port: port, interface: "rest0")),
            log: "rest0")
        let others = try (1...peers).map { number in
            let name = "rest\(number)"
            let words = nodeArguments(
                binary: binary, token: token, name: name, port: port + number, interface: name)
            return try start(
                inside(.b, words + ["--peer", "\(Side.a.outer):\(port)"]), log: name)
        }
        defer { for process in others + [one] { kill(process, SIGTERM) } }
        let candidate = Candidate(name: "rest", suite: "", target: "", processes: [one])
        for _ in 0..<150 {
            Thread.sleep(forTimeInterval: 0.2)
            let status = try memberStatus(binary: binary, "rest0")
            guard status?.peers.count(where: { $0.state == "alive" && $0.suite != nil }) == peers
            else { continue }
            // Let the initial synchronization finish.
            Thread.sleep(forTimeInterval: 10)
            return idle([candidate], seconds: 20)[0]
        }
        throw Failure("the members did not meet\n" + logs())
    }
}
