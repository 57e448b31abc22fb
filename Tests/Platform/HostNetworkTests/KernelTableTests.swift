import HostNetwork
import LinuxIO
import MeshNode
import NetAddress
import Prerequisites
import Testing

@Suite("Tables in the kernel (needs root)", .needsRoot, .needs("nft")) struct KernelTableTests {
    @Test("Another program's table is read, also when it appears next to only our own")
    func foreignTable() async throws {
        let flow = Flow.input(toUDPPort: 7_000)
        let (before, after) = try await inNewNamespace {
            try nft("add table inet edgevpn-swift-mesh0")
            let before = HostFirewall.read()?.remedies(for: flow).isEmpty
            try nft(
                "table inet other { chain input { type filter hook input priority 0; policy drop; }; }"
            )
            return (before, HostFirewall.read()?.remedies(for: flow).isEmpty)
        }
        #expect(before == true && after == false)
    }

    @Test("nft lists our tables exactly as if it had loaded them")
    func matchesNFT() async throws {
        var host = try HostState.home(routes: "10.42.3.0/24 via 10.1.0.3 dev evpn")
        host.enableIPv4Forwarding()
        host.rules = [
            KernelRule(isIPv4: true, priority: 5_210, table: 254, mark: 0x80000, markMask: 0xFF0000)
        ]
        var intent = try HostIntent.node {
            $0.subnets = try [("192.168.7.0/24", "10.201.7.0/24"), ("fd07::/64", "fd21::/64")].map {
                PrefixMapping(lan: try prefix($0), advertised: try prefix($1))
            }
            ($0.offersExit, $0.pods) = (true, [try prefix("10.42.0.0/24")])
        }
        var ingress = IngressIntent(ranges: intent.addresses.map(\.prefix))
        (ingress.hasKubernetes, ingress.closedPorts) = (true, [2379, 6443])
        (ingress.tcpNodePorts, ingress.udpNodePorts) = (Set(30_000...32_767), [30_053, 30_054])
        ingress.dnsClients = [
            try prefix("192.168.1.0/25"), try prefix("192.168.1.128/26"), try prefix("192.168.3.9"),
        ]
        // More elements than one message or the default send buffer holds.
        ingress.trusted = (0..<4_000).map { IPPrefix(host: .v4(0xC612_0000 + 2 * $0)) }
        intent.ingress = ingress
        intent.exit = ExitIntent(path: .nowhere, blocks: true, port: 7_000)
        intent.exit?.directDNSServers = []
        let tables = DesiredState(intent, on: host).tables

        let ours = try await inNewNamespace {
            for _ in 1...2 { try NFTable.load(tables) }
            return try ruleset()
        }
        let reference = try await inNewNamespace {
            try nft(tables.map(\.script).joined())
            return try ruleset()
        }
        #expect(ours.count == reference.count && ours.count > 100)
        for (line, expected) in zip(ours, reference) { #expect(line == expected) }
    }

    @Test("A probe finds the features that this kernel has, and leaves no table")
    func probes() async throws {
        let (missing, tables) = try await inNewNamespace {
            (KernelFeature.allCases.filter { $0.isMissing() }, NFTable.allNames())
        }
        #expect(missing == [] && tables == [])
    }

    @Test(
        "Any edit by another program changes a table's outline",
        arguments: [
            "add table ip t { flags dormant; }", "add chain ip t c { policy drop; }",
            "add chain ip t other",
            "insert rule ip t c accept", "replace rule ip t c handle 2 accept", "flush table ip t",
            "flush ruleset",
        ])
    func detectsEdits(command: String) async throws {
        let table = Self.table(.drop)
        let (before, after) = try await inNewNamespace {
            try NFTable.load([table])
            let before = NFTable.outlines(of: ["t"])
            try nft(command)
            return (before, NFTable.outlines(of: ["t"]))
        }
        #expect(before == [table.name: table.outline])
        #expect(after != before)
    }

    @Test("A table that the kernel rejects leaves the previous one in place")
    func failureIsAtomic() async throws {
        let (isLoaded, outlines) = try await inNewNamespace {
            try NFTable.load([Self.table(.drop)])
            return (
                (try? NFTable.load([Self.table(.masquerade)])) != nil, NFTable.outlines(of: ["t"])
            )
        }
        #expect(!isLoaded && Array(outlines.values) == [Self.table(.drop).outline])
    }

    private static func table(_ action: NFRule.Statement) -> NFTable {
        NFTable(
            .ip, "t",
            [.init("c", hook: .input, priority: 0, for: [.ipv4], [[.from(["eth0"]), action]])])
    }
}

private func inNewNamespace<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value)
    async throws -> Value
{
    try await withCheckedThrowingContinuation { continuation in
        do {
            try WorkerThread(name: "namespace") {
                continuation.resume(
                    with: Result {
                        try NetworkNamespace.enterNew()
                        return try body()
                    })
            }.detach()
        } catch {
            continuation.resume(throwing: error)
        }
    }
}

private func nft(_ script: String) throws {
    let program = try #require(ChildCommand.find("nft"))
    let failure = ChildCommand.failure(of: [program, "-f", "-"], input: script + "\n")
    try #require(failure == nil)
}

private func ruleset() throws -> [String] {
    try #require(ChildCommand.output(of: ["nft", "list", "ruleset"], limit: 8 << 20)).split(
        separator: "\n"
    ).map(String.init)
}
