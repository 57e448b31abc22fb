import Configuration
import Daemon
import Foundation
import HTTPAPI
import Kairos
import Logging
import MeshBase
import Operations
import ProcessSupport
import Storage
import Synchronization
import Testing

@Suite("Changing the options of a node")
struct SettingsControllerTests {
    @Test("A change is applied, saved, and used at the next start")
    func changeIsAppliedAndSaved() async throws {
        let machine = try Machine()
        let node = try await machine.start()
        let result = try await node.change(
            OptionChange(set: ["hostname": ["web"], "shards": ["2"]]))
        #expect(result.applied == ["hostname"] && result.restartRequired == ["shards"])
        #expect(result.notes.count == 1)
        #expect(machine.applied.withLock { $0.map { "\($0.hostname) \($0.shards)" } } == ["web 0"])
        let next = try await machine.loader.prepareStart().config
        #expect(next.hostname == "web" && next.shards == 2)

        let undone = try await node.change(OptionChange(unset: ["hostname", "shards"]))
        #expect(undone.restartRequired.isEmpty && undone.notes.isEmpty)
        #expect(machine.applied.withLock { $0.last?.hostname } == "alpha")
    }

    @Test("A change that is invalid, cannot be applied or cannot be saved changes nothing")
    func failures() async throws {
        let machine = try Machine()
        let node = try await machine.start()
        _ = try await node.change(OptionChange(set: ["shards": ["2"]]))
        let before = await node.show()
        func expectRejected(_ values: [String: [String]], _ kind: APIError.Kind) async throws {
            let error = await #expect(throws: APIError.self) {
                try await node.change(OptionChange(set: values))
            }
            #expect(error?.kind == kind)
            #expect(try machine.stored() == ["shards": ["2"]])
            #expect(await node.show() == before)
            #expect(machine.applied.withLock { $0.isEmpty })
        }
        try await expectRejected(["hostname": ["web"], "relay": ["fast"]], .invalid)
        try await expectRejected(["address": ["198.51.100.1"]], .invalid)
        // The next start would read this file, although the node has not.
        try machine.write("node.d/tls.yaml", "relay-tls: on")
        try await expectRejected(["relay": ["off"]], .invalid)

        machine.failure.withLock { $0 = { _ in .failed("the host rejects it") } }
        try await expectRejected(["hostname": ["web"]], .unavailable)
        machine.failure.withLock { $0 = { _ in nil } }
        try FileManager.default.createDirectory(
            atPath: "\(machine.directory)/state/options.tmp", withIntermediateDirectories: false)
        try await expectRejected(["hostname": ["web"]], .unavailable)
    }

    @Test(
        "A drop-in with the wrong suffix is not applied, and is reported until it is gone",
        arguments: ["a.yml", "a.YAML", "a.conf"])
    func misnamedDropInIsReported(name: String) async throws {
        let machine = try Machine()
        try machine.write("node.d/\(name)", "shards: invalid")
        let node = try await machine.start()
        #expect(await node.findings.first?.text.contains("\(name) is not read") == true)
        try FileManager.default.removeItem(atPath: "\(machine.directory)/node.d/\(name)")
        _ = try await node.reload()
        #expect(await node.findings.first == nil)
    }

    @Test("The node starts with the proxy variables that the Kairos provider stored")
    func storedProxyVariables() async throws {
        let machine = try Machine()
        let file = HTTPProxyFile(nextTo: "\(machine.directory)/node.yaml")
        for variables in [["HTTPS_PROXY": RedactedText("http://a:it's #1@p")], [:]] {
            let changes = [try file.store(variables), try file.store(variables)]
            #expect(changes == [true, false])
            #expect(try await machine.loader.prepareStart().config.httpProxy == variables)
        }
    }

    @Test("A cloud-config's address outside the mesh's range is found before the node starts")
    func cloudConfigAddressIsChecked() throws {
        let token = EdgeVPNCompatibility.newToken()
        for (dhcp, count) in [("true", 0), ("false", 1)] {
            let variables = "{DHCP: \(dhcp), ADDRESS: 198.51.100.1/24}"
            let text = "p2p: {network_token: \(token), vpn: {env: \(variables)}}"
            let input = try CloudConfigInput([CloudConfigFile(name: "f", text: text)])
            #expect(input.optionProblems.count == count)
        }
    }

    @Test("Concurrent changes are all kept")
    func concurrency() async throws {
        let machine = try Machine()
        let node = try await machine.start()
        let values = [
            "hostname": ["web"], "relay": ["1M"], "mdns": ["false"], "peer": ["a:1", "b:2"],
            "log-level": ["debug"], "dns": ["off"],
        ]
        try await withThrowingDiscardingTaskGroup { group in
            for (name, value) in values {
                group.addTask { _ = try await node.change(OptionChange(set: [name: value])) }
            }
        }
        #expect(try machine.stored() == values)
        let next = try await machine.loader.prepareStart().config
        #expect(machine.applied.withLock { $0.last?.settings } == next.settings)
    }

    @Test("A failed reload is reported until one succeeds, and does not block set")
    func reload() async throws {
        let machine = try Machine()
        let node = try await machine.start()
        try machine.write("node.d/b.yaml", "hostname: second\nrelai: off")
        try machine.write("node.d/a.yaml", "hostname: first\nshards: 1")
        try machine.write("node.d/c.yaml.dpkg-old", "invalid")
        await #expect(throws: APIError.self) { try await node.reload() }
        #expect(await node.check().problems.map(\.line) == [2])
        #expect(machine.applied.withLock { $0.isEmpty })
        #expect(try await node.change(OptionChange(set: ["relay": ["1M"]])).applied == ["relay"])
        #expect(await node.findings.first?.text.contains("b.yaml:2: unknown key relai") == true)

        try machine.write("node.d/b.yaml", "hostname: second")
        let result = try await node.reload()
        #expect(result.applied == ["hostname"] && result.restartRequired == ["shards"])
        #expect(machine.applied.withLock { $0.last?.hostname } == "second")
        #expect(await node.findings.first == nil)
    }

    @Test("A hostname that the node cannot change waits for a restart, and the rest applies")
    func heldHostname() async throws {
        let machine = try Machine()
        machine.failure.withLock {
            $0 = { $0.hostname == "alpha" ? nil : .needsRestart("in a cluster", fix: "restart") }
        }
        let result = try await machine.start().change(
            OptionChange(set: ["hostname": ["web"], "relay": ["1M"]]))
        #expect(result.applied == ["relay"] && result.restartRequired == ["hostname"])
    }

    @Test("A stopped node's values can be changed, also to recover from a damaged file")
    func changesSettingsOfStoppedNode() async throws {
        let machine = try Machine()
        let loader = machine.loader
        #expect(throws: CommandFailure.self) {
            try loader.changeStored(OptionChange(set: ["relay": ["fast"]]))
        }
        #expect(!FileManager.default.fileExists(atPath: "\(machine.directory)/state"))
        #expect(try loader.changeStored(OptionChange(set: ["relay": ["off"]]))?.running == false)

        // Two errors, of which a change fixes one.
        try machine.write("node.d/a.yaml", "relay-tls: on\nlisten: high")
        #expect(try loader.changeStored(OptionChange(unset: ["relay"]))?.notes.count == 1)
        try machine.write("node.d/a.yaml", "")

        for name in ["options", "options.copy"] { try machine.write("state/\(name)", "damaged") }
        let error = await #expect(throws: CommandFailure.self) { try await loader.prepareStart() }
        #expect(error?.description.contains("unset --all") == true)
        _ = try loader.changeStored(OptionChange(unsetAll: true))
        let node = try await machine.start()
        #expect(try loader.changeStored(OptionChange(set: ["relay": ["off"]])) == nil)
        #expect(await node.show().options.first { $0.name == "token" }?.values == ["(redacted)"])
    }

    @Test("A remote change is saved only when its author confirms it")
    func confirmedChange() async throws {
        let machine = try Machine()
        let (node, change) = (try await machine.start(), OptionChange(set: ["hostname": ["web"]]))
        _ = try await node.change(change, by: .laptop)
        #expect(machine.applied.withLock { $0.last?.hostname } == "web")
        await #expect(throws: APIError.self) {
            try await node.confirm(
                change, by: NodeID(Bytes32(word0: 1, word1: 0, word2: 0, word3: 0)))
        }
        #expect(try machine.stored() == [:])
        try await node.confirm(change, by: NodeID(.zero))
        #expect(try machine.stored() == ["hostname": ["web"]])
    }

    @Test("A remote change without a confirmation is reverted", .timeLimit(.minutes(30)))
    func unconfirmedChange() async throws {
        let machine = try Machine()
        let (node, change) = (
            try await machine.start(trialTime: .zero), OptionChange(set: ["hostname": ["web"]])
        )
        _ = try await node.change(change, by: .laptop)
        while machine.applied.withLock({ $0.count }) < 2 {
            try await Task.sleep(for: .milliseconds(10))
        }
        #expect(machine.applied.withLock { $0.map(\.hostname) } == ["web", "alpha"])
        await #expect(throws: APIError.self) { try await node.confirm(change, by: NodeID(.zero)) }
        #expect(try machine.stored() == [:])
    }

    @Test("The policy sets only permitted options, and the machine's own value wins")
    func policySettings() async throws {
        let machine = try Machine()
        let node = try await machine.start()
        func optionsFromPolicy() async -> [String] {
            await node.show().options.filter { $0.source == "policy" }.map(\.name)
        }
        await node.update(policy: [
            "log-level": ["debug"], "accept-routes": ["all"], "shards": ["2"],
            "relay": ["nonsense"],
        ])
        #expect(await optionsFromPolicy() == ["log-level"])
        _ = try await node.change(OptionChange(set: ["log-level": ["info"]]))
        #expect(await optionsFromPolicy() == [])
        _ = try await node.change(OptionChange(unset: ["log-level"]))
        #expect(await optionsFromPolicy() == ["log-level"])
        await node.update(policy: [:])
        #expect(await optionsFromPolicy() == [])
        #expect(machine.applied.withLock { $0.count } == 4)
    }
}
