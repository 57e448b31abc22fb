import Bootstrap
import MeshBase
import Prerequisites
import Simulator
import Testing

/// Replaying a node's bootstrap log must reproduce its actions and state.
@Suite("Bootstrap log replay", .needsReleaseBuild)
struct NodeLogTests {
    /// The logs of five nodes that bootstrap a cluster of three servers and two agents.
    private static let site: [String] = {
        var options = SimulationOptions(
            seed: 3, machines: 5, policy: BootstrapPolicy(voterLimit: 5, servers: 3))
        options.keepsLogs = true
        // Each grant spans several messages, so the coordinator holds partial grants in between.
        options.grantBytes = 2_500
        let world = Simulation(options: options)
        world.run(until: world.now + .seconds(120)) { $0.clusterMembers == (3, 2) }
        return (0..<5).flatMap { world.bootstrapLogs(of: $0) }
    }()

    @Test("Every node's log replays without a difference")
    func nodeLogsReplayExactly() throws {
        #expect(NodeLogTests.site.count == 5)
        var traces = ""
        for log in NodeLogTests.site {
            let replay = try NodeLogReplay(log)
            #expect(replay.difference == nil, "\(replay.trace.suffix(20))")
            #expect(replay.steps > 50)
            traces += replay.trace.joined(separator: "\n") + "\n"
        }
        #expect(traces.contains("decided: n"))
        #expect(traces.contains("is ready (4 votes)"))
        #expect(traces.contains("the local datastore is ready"))
        #expect(traces.contains("to the host: start-joined"))
        #expect(traces.contains("to the host: start-agent"))
    }

    /// Neither the sender nor the receiver logs a grant's contents, and the logged state hashes do
    /// not depend on them.
    @Test("No log contains the secrets of a grant")
    func logsOmitGrantSecrets() throws {
        let noise = SimulatedDatastores.noise.map { byte in
            let hex = String(byte, radix: 16)
            return hex.count < 2 ? "0" + hex : hex
        }.joined()
        var parts = 0
        for log in NodeLogTests.site {
            #expect(!log.contains(noise))
            for line in log.split(separator: "\n") where line.contains(" cluster report admitted ")
            {
                // The last field is the grant, redacted to zeros of the same length.
                let grant = try #require(line.split(separator: " ").last)
                #expect(grant.count > 5_000 && grant.dropFirst().allSatisfy { $0 == "0" })
                parts += 1
            }
        }
        #expect(parts >= 4)
    }

    /// With crashes, lost disks and partitions, each run of a node replays from its restored state.
    @Test(
        "Logs written under random faults replay without a difference",
        arguments: [UInt64(5), 14, 31, 477]) func logsReplayExactlyUnderFaults(seed: UInt64) throws
    {
        let world = DeploymentRun(.underBootFaults(seed: seed)) { $0.keepsLogs = true }.simulation
        let options = world.options
        var lives = 0
        for index in 0..<options.machines {
            for (life, log) in world.bootstrapLogs(of: index).enumerated() where !log.isEmpty {
                let replay = try NodeLogReplay(log)
                #expect(replay.difference == nil, "n\(index), life \(life)")
                lives += 1
            }
        }
        #expect(lives >= options.machines)
    }

    @Test("Replay reports a modified or missing line")
    func replayReportsModifiedLine() throws {
        let log = try #require(NodeLogTests.site.first { $0.contains("> host found ") })
        let lines = log.split(separator: "\n", omittingEmptySubsequences: false)
        let inputs = lines.indices.filter { lines[$0].contains(" founding message ") }
        let chosen = try #require(inputs.dropFirst(inputs.count / 2).first)
        // Changing the last digit invalidates the message's signature.
        var changed = lines.map(String.init)
        changed[chosen].append(changed[chosen].removeLast() == "0" ? "1" : "0")
        let replay = try NodeLogReplay(changed.joined(separator: "\n"))
        let difference = try #require(replay.difference)
        #expect(difference.line > chosen && difference.line < chosen + 20)
        #expect(difference.replayed.contains("badSignature"))

        // The logged action differs from the replayed one.
        let wish = try #require(lines.firstIndex { $0.hasPrefix("> host found ") })
        changed = lines.map(String.init)
        changed[wish] = "> host stop \"no%20reason\""
        let other = try #require(try NodeLogReplay(changed.joined(separator: "\n")).difference)
        #expect(other.line == wish + 1 && other.replayed == String(lines[wish]))
        // A line is missing.
        changed.remove(at: wish)
        let shorter = try #require(try NodeLogReplay(changed.joined(separator: "\n")).difference)
        #expect(shorter.line == wish + 1 && shorter.replayed == String(lines[wish]))
    }

    @Test("Replay reports the number of a malformed line")
    func replayReportsMalformedLine() throws {
        let log = NodeLogTests.site[1]
        let lines = log.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        // A log that is truncated mid-line replays up to its last complete step.
        let cut = try NodeLogReplay(String(log.dropLast(7)))
        #expect(cut.difference == nil && cut.steps > 50)
        for nonsense in ["nonsense", "1 2 founding message", "5 5 cluster report founded 1", "= "] {
            var changed = lines
            changed.insert(nonsense, at: 4)
            #expect {
                try NodeLogReplay(changed.joined(separator: "\n"))
            } throws: { error in
                (error as? BootstrapLogProblem)?.line == 5
            }
        }
        #expect(throws: BootstrapLogProblem.self) { try NodeLogReplay("founding-log 1\n\n") }
        #expect(NodeLogReplay.recognizes(log) && !NodeLogReplay.recognizes("founding-world 1 4\n"))
    }
}
