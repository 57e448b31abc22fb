import Foundation
import Prerequisites
import Testing

@Suite("Least privilege", .needsLab) struct SandboxedNodeTests {
    private static let fields = [
        "Uid", "Gid", "Groups", "CapInh", "CapPrm", "CapEff", "CapBnd", "CapAmb", "NoNewPrivs",
        "Seccomp",
    ]

    @Test("Only the node drops its privileges, and it exits with its helper")
    func onlyTheNodeIsConfined() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"]) { cluster in
            let node = cluster.nodes[0]
            let root = try privileges(at: "/proc/self")
            try node.start(["--shards", "2"])
            for other in cluster.nodes.dropFirst() { try other.start() }
            try await cluster.settle(cluster.nodes, servers: 3, agents: 0, within: .seconds(90))
            var daemon = try #require(node.daemon)

            // CAP_NET_BIND_SERVICE, CAP_NET_ADMIN and CAP_NET_RAW.
            let (network, none) = ("0000000000003400", "0000000000000000")
            let user = "65523 65523 65523 65523"
            let confined = [user, user, "", none, network, network, network, none, "1", "2"]
            let tasks = "/proc/\(daemon.identifier)/task"
            let threads = try FileManager.default.contentsOfDirectory(atPath: tasks)
                .compactMap { try? privileges(at: "\(tasks)/\($0)") }
            #expect(threads.count > 5)
            #expect(Set(threads) == [confined])
            // A thread that retries a denied system call never sleeps.
            for thread in try FileManager.default.contentsOfDirectory(atPath: tasks) {
                try await eventually("thread \(thread) sleeps") {
                    Lab.contents(of: "\(tasks)/\(thread)/stat")?.contains(") R ") != true
                }
            }
            let helper = try #require(node.helper())
            #expect(try privileges(at: "/proc/\(helper)") == root)
            #expect(try privileges(at: "/proc/\(try #require(node.datastore()))") == root)
            #expect(
                try await node.ask(["doctor", "--verbose"]).output.contains("handled as user 65523")
            )

            let forged = try await node.ask(["cluster", "restore", "\(node.state)/ledger"])
            #expect(forged.output.contains("could have been written"), "\(forged.output)")

            // Earlier releases require this.
            let foreign = try await node.host.run(["find", node.state, "!", "-uid", "0"])
            #expect(foreign.isEmpty)

            kill(helper, SIGKILL)
            #expect(try await daemon.end(within: waitLimit) == 1)
            #expect(daemon.output.contains("the root helper has exited"), "\(daemon.output)")

            // Without the capabilities to change its user, the node still runs.
            let cases: [(options: [String], wrapper: [String], reason: String)] = [
                (["--sandbox", "off"], [], "the sandbox option is off"),
                ([], ["setpriv", "--bounding-set", "-setuid"], "requires CAP_SETUID"),
            ]
            for (options, wrapper, reason) in cases {
                try node.start(options, wrapper: wrapper)
                try await cluster.settle(cluster.nodes, servers: 3, agents: 0, within: .seconds(90))
                daemon = try #require(node.daemon)
                #expect(try privileges(at: "/proc/\(daemon.identifier)").first == "0 0 0 0")
                #expect(node.helper() == nil)
                #expect(try await node.ask(["doctor", "--verbose"]).output.contains(reason))
                daemon.send(SIGTERM)
                #expect(try await daemon.end(within: waitLimit) == 0)
            }
        }
    }

    @Test(
        "A crash is located in the log, at the next start and in the report",
        arguments: ["the node", "the root helper"])
    func crashIsLocated(subject: String) async throws {
        try await withClusterLab(count: 1, policy: ["--nodes", "3"]) { cluster in
            let node = cluster.nodes[0]
            try node.start()
            let daemon = try #require(node.daemon)
            try await daemon.waitForOutput("notice: starting")
            try signalMainThread(
                of: subject == "the node" ? daemon.identifier : try #require(node.helper()), SIGILL)
            #expect(try await daemon.end(within: waitLimit) != 0)
            let crash = try #require(
                daemon.output.firstMatch(of: /critical: (the [a-z ]+ crashed: SIGILL .*)/)?.1,
                "\(daemon.output)")
            #expect(crash.hasPrefix(subject))

            try node.start()
            try await #require(node.daemon).waitForOutput(String(crash))
            let report = try await cluster.lab.command([
                "ip", "netns", "exec", node.host.namespace, "env",
                "EDGEVPN_STATE_DIR=\(node.state)", Lab.binary(), "report", "--output", "-",
                "--api", "unix:\(node.directory)/api",
            ])
            let section = try #require(report.firstMatch(of: /== Last crash ==\n.*/)?.0)
            #expect(section.hasSuffix(crash), "\(section)")

            let names = try await node.host.run([
                "env", "PATH=\(ProcessInfo.processInfo.environment["PATH"] ?? "")",
                checkout.appending(path: ".scripts/symbolize").path, Lab.symbols(),
                cluster.lab.file("report", report),
            ])
            #expect(names.contains("Program.main()"), "\(names)")
        }
    }

    /// kill(2) selects another thread while the main thread blocks signals, as it does to create one.
    private func signalMainThread(of process: Int32, _ signal: Int32) throws {
        typealias ThreadKill = @convention(c) (Int32, Int32, Int32) -> Int32
        guard let symbol = dlsym(nil, "tgkill"),
            unsafeBitCast(symbol, to: ThreadKill.self)(process, process, signal) == 0
        else {
            throw LabFailure("cannot signal process \(process)")
        }
    }

    /// Returns the values of ``fields`` in a directory of /proc.
    private func privileges(at directory: String) throws -> [String] {
        guard let status = Lab.contents(of: "\(directory)/status"), !status.isEmpty else {
            throw CocoaError(.fileNoSuchFile)
        }
        let lines = status.split(separator: "\n").map { $0.split(whereSeparator: \.isWhitespace) }
        return Self.fields.map { field in
            lines.first { $0.first == "\(field):" }?.dropFirst().joined(separator: " ") ?? "missing"
        }
    }
}
