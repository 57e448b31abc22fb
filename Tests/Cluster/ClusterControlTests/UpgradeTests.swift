import ClusterControl
import ClusterModel
import MeshBase
import Testing

@Suite("Rolling K3s upgrade") struct UpgradeTests {
    private func node(_ number: UInt64) -> NodeID {
        NodeID(Bytes32(word0: number, word1: 0, word2: 0, word3: 0))
    }

    private let begin = BootInstant(nanoseconds: 9)

    /// n1 runs the upgrade; n4 is an agent.
    private func run() -> UpgradeRun {
        UpgradeRun(
            number: 7,
            machines: (1...4).map {
                .init(node: node($0), name: "n\($0)", isServer: $0 != 4)
            }, own: node(1), at: begin)
    }

    private func view(
        _ phase: ClusterUpgradeRequest.Phase, _ state: ClusterUpgradeResponse.State,
        of numbers: [UInt64] = [1, 2, 3, 4],
        ready: [UInt64] = [1, 2, 3, 4], holdsLease: Bool = true, number: UInt64 = 7
    ) -> UpgradeRun.View {
        let answer = ClusterUpgradeResponse(number: number, phase: phase, state: state, text: "why")
        return UpgradeRun.View(
            answers: Dictionary(uniqueKeysWithValues: numbers.map { (node($0), answer) }),
            obstacle: (1...3).first { !ready.contains($0) }.map {
                .notReady([Remedy.Machine(node($0), name: "n\($0)")])
            }, holdsLease: holdsLease)
    }

    @Test("Servers are upgraded first, one at a time")
    func upgradesServersFirstSequentially() {
        var run = run()
        #expect(run.advance(view(.check, .done, of: [1, 2, 3]), at: begin) == nil)
        var order: [NodeID] = []
        var next = run.advance(view(.check, .done), at: begin)
        while let step = next, step.phase == .replace, let target = step.target, order.count < 9 {
            order.append(target)
            let others = [1, 2, 3, 4].filter { node($0) != target }
            let working = view(.replace, .working, ready: others)
            #expect(run.advance(working, at: begin) == nil, "it restarts")
            let number = [1, 2, 3, 4].first { node($0) == target } ?? 0
            let back = view(.replace, .done, of: [number], ready: number == 4 ? [1, 2, 3] : others)
            next = run.advance(back, at: begin)
            if number != 4 {
                #expect(next == nil, "its place in the datastore is not ready yet")
                next = run.advance(view(.replace, .done, of: [number]), at: begin)
            }
        }
        #expect(order == [node(2), node(3), node(1), node(4)])
        #expect(next?.phase == .over)
        #expect(run.stage == .done)
    }

    @Test("The upgrade stops at the first machine that does not recover")
    func upgradeStopsAtFirstFailure() {
        var silent = run()
        _ = silent.advance(view(.check, .done), at: begin)
        #expect(silent.advance(view(.replace, .working), at: begin + .seconds(899)) == nil)
        #expect(silent.advance(view(.replace, .working), at: begin + .seconds(901))?.phase == .over)
        #expect(silent.stage == .failed("n2 did not become ready again"))

        var broken = run()
        _ = broken.advance(view(.check, .done), at: begin)
        #expect(broken.advance(view(.replace, .failed), at: begin)?.phase == .over)
        #expect(broken.stage == .failed("n2: why"))
        #expect(broken.advance(view(.replace, .done), at: begin) == nil)
    }

    @Test("Nothing is replaced if a machine fails the check, is absent, or the lease is lost")
    func failedPrecheckReplacesNothing() {
        var lacking = run()
        #expect(lacking.advance(view(.check, .failed, of: [3]), at: begin)?.phase == .over)
        #expect(lacking.stage == .failed("n3: why"))
        var away = run()
        let old = view(.check, .done, of: [2], number: 6)
        #expect(away.advance(old, at: begin + .seconds(91))?.phase == .over)
        var alone = run()
        let lost = view(.check, .done, holdsLease: false)
        #expect(alone.advance(lost, at: begin)?.phase == .over)
    }

    @Test("Version changes that Kubernetes does not support are rejected")
    func rejectsUnsupportedVersionChanges() throws {
        let cases = [
            ("v1.32.4+k3s1", "v1.32.9+k3s1", true), ("v1.32.4+k3s1", "v1.33.0+k3s1", true),
            ("v1.32.4+k3s1", "v1.32.1+k3s1", true), ("v1.32.4+k3s1", "v1.31.9+k3s1", false),
            ("v1.32.4+k3s1", "v1.34.0+k3s1", false), ("v1.32.4+k3s1", "v2.0.0+k3s1", false),
        ]
        for (from, to, isFine) in cases {
            let versions = (try #require(K3sVersion(from)), try #require(K3sVersion(to)))
            #expect((versions.0.objection(to: versions.1) == nil) == isFine, "\(from) -> \(to)")
        }
        #expect(K3sVersion(output: "k3s version v1.21.3+k3s1 (1d1f220f)\ngo 1.16")?.minor == 21)
        for text in [
            "", "k3s", "v1", "k3s version", "bash, version 5", "k3s version v1.9999999999.0 x",
        ] {
            #expect(K3sVersion(output: text) == nil)
        }
    }

    @Test(
        "A new etcd needs a recent patch release first, and an earlier etcd needs a snapshot",
        arguments: [
            ("v1.33.7+k3s1", "v1.34.2+k3s1", "unsupported"),
            ("v1.33.7+k3s3", "v1.34.2+k3s1", "fine"),
            ("v1.33.2+k3s1", "v1.33.13+k3s1", "unsupported"),
            ("v1.32.11+k3s3", "v1.33.13+k3s1", "fine"),
            ("v1.32.9+k3s1", "v1.33.10+k3s1", "fine"),
            ("v1.34.2+k3s1", "v1.33.10+k3s1", "snapshot"),
            ("v1.33.13+k3s1", "v1.33.10+k3s1", "snapshot"),
            ("v1.37.0+k3s1", "v1.36.5+k3s1", "snapshot"),
            ("v1.38.0+k3s1", "v1.37.1+k3s1", "snapshot"), ("v1.38.2+k3s1", "v1.38.1+k3s1", "fine"),
            ("v1.36.5+k3s1", "v1.35.9+k3s1", "unsupported"),
            ("v1.33.10+k3s1", "v1.37.1+k3s1", "skips"),
            ("v1.36.1+k3s1", "v1.37.1+k3s1", "unsupported"),
            ("v1.36.2+k3s1", "v1.37.1+k3s1", "fine"),
        ])
    func etcdVersions(from: String, to: String, expected: String) throws {
        let (old, new) = (try #require(K3sVersion(from)), try #require(K3sVersion(to)))
        let verdicts: [(name: String, applies: Bool)] = [
            ("snapshot", old.needsSnapshot(toReturnTo: new)),
            ("skips", old.skipsEtcdVersion(to: new)),
            ("unsupported", old.objection(to: new) != nil), ("fine", true),
        ]
        #expect(verdicts.first(where: \.applies)?.name == expected)
    }

    @Test(
        "A release is rejected on a machine with a flag or a cgroup version that it has dropped",
        arguments: [
            (34, "", "", "cgroup v1"), (33, "", "", nil), (35, "", "", nil),
            (34, "fail-cgroupv1=false", "", nil), (34, "", "failCgroupV1: false", nil),
            (34, "", #"{"kind":"x","failCgroupV1":false}"#, nil),
            (34, "", "# failCgroupV1: false", "cgroup v1"),
            (34, "fail-cgroupv1", "failCgroupV1: false", "cgroup v1"),
            (33, "--cloud-config=/a", "", "cloud-config"),
            (34, "pod-infra-container-image=a", "failCgroupV1: false", "pod-infra"),
            (36, "machine_id_file=/a", "", "machine-id-file"),
        ] as [(Int, String, String, String?)])
    func hostPreconditions(minor: Int, flag: String, file: String, cause: String?) throws {
        var host = K3sHost(configuration: K3sConfig(key: "kubelet-arg", items: [flag]))
        host.hasCgroupV1 = true
        host.kubeletFiles = [file]
        let next = try #require(K3sVersion("v1.\(minor + 1).0+k3s1"))
        let found = K3sPrecondition.obstacle(
            to: next, after: K3sVersion("v1.\(minor).0+k3s1"), on: host)
        #expect(found?.cause.contains(cause ?? "") == cause.map { _ in true })
    }

    @Test(
        "A removed flag of the controller manager blocks an upgrade to v1.37",
        arguments: ["kube-controller-manager-arg", "kube-controller-arg"])
    func removedControllerFlag(option: String) throws {
        let host = K3sHost(
            configuration: K3sConfig(key: option, items: ["concurrent-service-syncs=2"]))
        let (running, next) = (K3sVersion("v1.36.5+k3s1"), K3sVersion("v1.37.4+k3s1"))
        #expect(K3sPrecondition.obstacle(to: try #require(running), after: nil, on: host) == nil)
        let obstacle = K3sPrecondition.obstacle(to: try #require(next), after: running, on: host)
        #expect(obstacle?.fix.contains(option) == true)
    }

    @Test("A read-only K3s binary is published, and changes the advice about versions")
    func readOnlyBinary() throws {
        var report = MaintenanceReport()
        report.isBinaryReadOnly = true
        #expect(try MaintenanceReport(decoding: report.encoded) == report)
        let finding = MaintenanceReport.versionFinding([("a", "v1"), ("b", "v2")], hasImages: true)
        #expect(finding?.remedy.text.contains("system image") == true)
    }

    @Test(
        "The version is read whatever the K3s binary is called",
        arguments: ["k3s", "k3s.previous", "k3s-arm64", "download (1)", "new version"])
    func versionUnderAnyName(_ name: String) {
        let output = "\(name) version v1.32.4+k3s1 (6b330558)\ngo version go1.23.6\n"
        #expect(K3sVersion(output: output)?.text == "v1.32.4+k3s1")
    }

    @Test(
        "Another product's version is not accepted as a K3s version",
        arguments: ["k3s version v1.32.4+rke2r1 (6b330558)", "crictl version v1.32.0"])
    func versionOfAnotherProduct(_ output: String) {
        #expect(K3sVersion(output: output) == nil)
    }

    @Test("Upgrade requests and responses round-trip and ignore trailing fields")
    func upgradeMessagesRoundTrip() throws {
        var order = ClusterUpgradeRequest(
            number: 7, phase: .replace, target: node(2), hash: .zero,
            path: "/" + String(repeating: "k", count: 2_999))
        order.proof = order.proof(of: node(1), secret: [1])
        #expect(order.encoded.count <= 4_096, "the ledger's limit")
        #expect(try ClusterUpgradeRequest(decoding: order.encoded + [1]) == order)
        #expect(order.proof(of: node(2), secret: [1]) != order.proof)
        order.path = "relative"
        #expect(throws: DecodingFailure.self) { try ClusterUpgradeRequest(decoding: order.encoded) }
        let answer = ClusterUpgradeResponse(
            number: 7, phase: .check, state: .failed, text: "no file")
        #expect(try ClusterUpgradeResponse(decoding: answer.encoded + [1]) == answer)
    }
}
