import Configuration
import Daemon
import HTTPAPI
import MeshBase
import MeshNode
import Operations
import Testing

@Suite("Remote changes neither strand nor open a machine")
struct RemoteChangeTests {
    enum Way: CaseIterable { case set, unset, reload, policy }

    @Test(
        "A node that is cut off after a restart falls back to its last working peer",
        arguments: Way.allCases)
    func fallsBack(way: Way) async throws {
        let machine = try Machine()
        var policy = way == .policy ? ["peer": ["hub:1"]] : [:]
        if way == .set || way == .reload { try machine.write("node.d/a.yaml", "peer: hub:1") }
        var node = try await machine.start(policy: policy)
        if way == .unset { _ = try await node.change(OptionChange(set: ["peer": ["hub:1"]])) }
        await node.observe(.otherSites, at: 0, policy: policy)
        switch way {
        case .set: try await node.changeRemotely(OptionChange(set: ["peer": ["typo:1"]]))
        case .unset: try await node.changeRemotely(OptionChange(unset: ["peer"]))
        case .reload:
            try machine.write("node.d/a.yaml", "peer: typo:1")
            try await node.changeRemotely(nil)
        // The node crashes as soon as it has stored the new policy.
        case .policy: policy = ["peer": ["typo:1"]]
        }

        node = try await machine.start(policy: policy)
        if way != .unset {
            // A neighbor leads to the mesh, but the new peer does not respond.
            await node.observe(.otherSites, at: 0, policy: policy)
        }
        await node.observe(.noMember, at: 0, 29, policy: policy)
        #expect(await !node.values("peer").contains("hub:1"))
        await node.observe(.noMember, at: 30, policy: policy)
        await node.observe(.otherSites, at: 35, 9_999, policy: policy)
        #expect(machine.applied.withLock { $0.last?.peers.last?.description } == "hub:1")
        #expect(await node.findings.map(\.code) == ["option-fallback"])
    }

    @Test(
        "A remote reload that was not confirmed does not survive a restart",
        .timeLimit(.minutes(30)), arguments: [true, false])
    func unconfirmedReload(isRevertedFirst: Bool) async throws {
        let machine = try Machine()
        try machine.write("node.d/a.yaml", "peer: hub:1")
        var node = try await machine.start(trialTime: isRevertedFirst ? .zero : .seconds(3_600))
        try machine.write("node.d/a.yaml", "peer: typo:1\ndns-upstream: 192.0.2.9")
        _ = try await node.change(nil, by: .laptop)
        while isRevertedFirst, await node.values("peer") != ["hub:1"] {
            try await Task.sleep(for: .milliseconds(10))
        }
        for _ in 0..<2 {
            node = try await machine.start()
            #expect(await node.values("peer") == ["hub:1"])
            #expect(await node.values("dns-upstream") == [])
            #expect(await node.findings.map(\.code) == ["option-fallback"])
        }

        try machine.write("node.d/a.yaml", "peer: hub:2\ndns-upstream: 192.0.2.9")
        node = try await machine.start()
        #expect(await node.values("peer") == ["hub:2"])
        #expect(await node.values("dns-upstream") == [])

        if isRevertedFirst {
            _ = try await node.change(nil, by: nil)
        } else {
            try await node.changeRemotely(nil)
        }
        #expect(await node.findings == [])
        #expect(try await machine.start().values("dns-upstream") == ["192.0.2.9"])
    }

    @Test("A revert that fails is tried again", .timeLimit(.minutes(30)))
    func failedRevert() async throws {
        let machine = try Machine()
        let node = try await machine.start(trialTime: .zero)
        let (attempts, attempted) = AsyncStream<Void>.makeStream()
        machine.failure.withLock {
            $0 = { options in
                guard options.peers.isEmpty else { return nil }
                attempted.finish()
                return .failed("the host rejects it")
            }
        }
        _ = try await node.change(OptionChange(set: ["peer": ["typo:1"]]), by: .laptop)
        for await _ in attempts {}
        machine.failure.withLock { $0 = { _ in nil } }
        while await !node.values("peer").isEmpty { try await Task.sleep(for: .milliseconds(10)) }
        #expect(machine.applied.withLock { $0.map(\.peers.count) } == [1, 0])
    }

    @Test("A fallback reopens nothing, and ends if it does not help")
    func fallbackIsLimited() async throws {
        let machine = try Machine()
        try machine.write("node.d/a.yaml", "trusted-network: 192.0.2.0/24\ncluster-ports: open")
        let node = try await machine.start()
        await node.observe(.tcpPeers, at: 0)
        _ = try await node.change(OptionChange(set: ["mdns": ["false"]]))
        try await node.changeRemotely(
            OptionChange(set: [
                "relay": ["off"], "trusted-network": ["none"], "cluster-ports": ["closed"],
                "dns-upstream": ["192.0.2.1"],
            ]))
        let before = await node.show().options
        // The members with UDP remain.
        await node.observe(.otherSites, at: 1, 31)
        #expect(await node.show().options.filter { !before.contains($0) }.map(\.name) == ["relay"])
        await node.observe(.lan, at: 121, 200)
        #expect(await node.show().options == before)
    }

    @Test("A change with which the node has started and found the mesh is never undone")
    func provenChange() async throws {
        let machine = try Machine()
        try await machine.start().changeRemotely(OptionChange(set: ["metered": ["true"]]))
        try await machine.start().observe(.lan, at: 0)
        let node = try await machine.start()
        await node.observe(.noMember, at: 0, 40)
        #expect(await node.values("metered") == ["true"])
    }

    @Test(
        "A revoked author's trusted networks end, also after a restart, and its other values are reported"
    )
    func revokedAuthor() async throws {
        let machine = try Machine()
        try machine.write("node.d/a.yaml", "trusted-network: 192.0.2.40")
        let first = try await machine.start()
        try await first.changeRemotely(
            OptionChange(set: ["trusted-network": ["0.0.0.0/0"], "site": ["a"]]))
        var edit = OptionChange()
        edit.add = ["trusted-network": ["192.0.2.40"]]
        _ = try await first.change(edit)
        await first.update(for: MeshObservation(revokedAuthors: [NodeID(.zero)]), at: .zero)
        for node in [first, try await machine.start()] {
            #expect(await node.values("trusted-network") == ["192.0.2.40/32"])
            #expect(
                await node.findings.map(\.code) == [
                    "option-author-revoked", "option-author-revoked",
                ])
        }
        _ = try await first.change(OptionChange(set: ["site": ["a"]], unset: ["trusted-network"]))
        #expect(await first.findings == [])
    }

    @Test("Values are added to and removed from the list in effect, and a preview changes nothing")
    func listEdits() async throws {
        let machine = try Machine()
        try machine.write("node.d/a.yaml", "trusted-network: [192.0.2.1, 192.0.2.2]")
        let node = try await machine.start()
        var change = OptionChange()
        (change.add, change.remove) = (
            ["trusted-network": ["192.0.2.2", "192.0.2.3"]], ["trusted-network": ["192.0.2.1/32"]]
        )
        #expect(
            try await node.preview(change).after[.trustedNetwork] == ["192.0.2.2", "192.0.2.3"])
        #expect(machine.applied.withLock { $0.isEmpty })
        try await node.changeRemotely(change)
        #expect(try machine.stored() == ["trusted-network": ["192.0.2.2", "192.0.2.3"]])
        for invalid in [
            ["relay": ["1M"]], ["peer": ["no port"]], ["trusted-network": ["192.0.2.9"]],
        ] {
            change.remove = invalid
            await #expect(throws: APIError.self) { try await node.change(change) }
        }
    }

    @Test("A setting of the policy that is overridden or invalid here is reported")
    func unusedSettings() async throws {
        let machine = try Machine()
        try machine.write("node.d/a.yaml", "relay: 1M")
        let node = try await machine.start(policy: [
            "relay": ["2M"], "accept-routes": ["all"], "site": ["a"],
        ])
        #expect(await node.findings.map(\.level) == [.note, .problem])
        #expect(await node.values("site") == ["a"])
    }

    @Test("Other machines may set exactly the live options")
    func authority() {
        #expect(NodeOption.allCases.filter { $0.isLive != ($0.authority >= .remoteCommand) } == [])
    }
}

extension SettingsController {
    fileprivate func changeRemotely(_ change: OptionChange?) async throws {
        _ = try await self.change(change, by: .laptop)
        try await confirm(change, by: NodeID(.zero))
    }

    fileprivate func observe(
        _ reach: MeshReach, at seconds: Int..., policy: [String: [String]] = [:]
    ) async {
        for second in seconds {
            await update(
                for: MeshObservation(policy: policy, reach: reach),
                at: BootInstant.zero + .seconds(second))
        }
    }

    fileprivate func values(_ name: String) -> [String] {
        show().options.first { $0.name == name }?.values ?? []
    }
}
