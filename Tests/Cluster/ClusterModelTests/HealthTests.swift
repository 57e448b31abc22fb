import ClusterFixtures
import ClusterModel
import MeshBase
import Testing

@Suite("Cluster health")
struct HealthTests: HealthFixture {
    @Test("Other machines report a pause, and how to end it")
    func pausedServer() throws {
        var evidence = Self.healthy()
        evidence.machines[Self.node(2)]?.isReady = false
        evidence.machines[Self.node(2)]?.joinStatus = .init(preference: .auto, obstacle: .paused)
        let finding = try #require(evidence.findings.first)
        #expect(finding.text.contains("paused") && finding.remedy.text.contains("cluster resume"))
    }

    @Test(
        "A damaged cluster record leads to a rejoin only with a quorum", arguments: [true, false])
    func damagedRecord(hasQuorum: Bool) {
        var evidence = Self.healthy()
        evidence.machines[Self.node(1)]?.isReady = false
        evidence.condition = .failing
        (evidence.detail, evidence.fault) = (
            "the cluster record on disk is damaged", .damagedRecord
        )
        evidence.othersHaveQuorum = hasQuorum
        #expect(evidence.findings.first?.remedy.text.contains("cluster rejoin") == hasQuorum)
    }

    @Test(
        "Voters that have given up their data cost the quorum, and a restore excludes them",
        arguments: [MachinePresence.here, .silent])
    func emptyVoters(third: MachinePresence) throws {
        var evidence = Self.healthy()
        for index in [2, 3] {
            evidence.machines[Self.node(index)]?.role = nil
            evidence.machines[Self.node(index)]?.joinStatus = .init(
                preference: .auto, obstacle: .postponed)
        }
        evidence.machines[Self.node(3)]?.presence = third
        // While a server works, these facts only lag behind a join.
        #expect(evidence.hasQuorum)

        evidence.machines[Self.node(1)]?.isReady = false
        evidence.condition = .failing
        evidence.isRestorable = true
        let finding = try #require(evidence.findings.first { $0.code == "quorum-lost" })
        for text in ["cluster restore", "--without n2", "--without n3"] {
            #expect(finding.remedy.text.contains(text))
        }
    }

    @Test("Only a machine that may be a server is suggested as one", arguments: [false, true])
    func suggestsAllowedMachines(mayServe: Bool) {
        var evidence = Self.healthy()
        evidence.members.removeLast()
        evidence.machines[Self.node(3)]?.role = nil
        evidence.machines[Self.node(3)]?.mayServe = mayServe
        for agent in [Self.node(4), Self.node(5)] {
            evidence.machines[agent]?.joinStatus = ClusterJoinStatus(preference: .agent)
        }
        #expect(evidence.findings[0].remedy.text.contains("belongs in the cluster") == mayServe)
    }

    @Test("The advice for a missing server names a machine that runs without a datastore")
    func missingServerNamesIdleMachine() {
        var evidence = Self.healthy()
        evidence.members.removeLast()
        evidence.machines[Self.node(3)]?.role = nil
        evidence.datastore = "etcd"
        let advice = evidence.findings.map(\.remedy.text).joined()
        #expect(advice.contains(#"set "cluster: etcd" in the configuration of n3 "#))
    }

    @Test("Without a quorum the remedy is a restore, never a member removal")
    func lostQuorumAdvisesRestore() {
        var evidence = Self.healthy()
        for index in 2...3 { evidence.machines[Self.node(index)]?.presence = .silent }
        #expect(!evidence.findings.contains { $0.remedy.text.contains("edgevpn-swift cluster") })
        evidence.isRestorable = true
        let remedies = evidence.findings.map(\.remedy.text)
        #expect(remedies[0].contains("`edgevpn-swift cluster restore --without n2 --without n3`"))
        #expect(!remedies.contains { $0.contains("cluster remove") })
        evidence.machines[Self.node(2)]?.presence = .here
        let removal = "`edgevpn-swift cluster remove \(Self.memberName(3))`"
        #expect(evidence.findings[0].remedy.text.contains(removal))
    }

    @Test("Absent lease voters are a problem on a new server, unless they may be booting")
    func newServerReportsLostLeaseVoters() {
        var evidence = Self.healthy()
        evidence.hasJustStarted = true
        let lost = "1 of 2 lease voters"
        evidence.leaseVoters = [Self.node(1), Self.node(9)]
        #expect(evidence.findings.first { $0.text.contains(lost) }?.level == .problem)
        evidence.leaseVoters = [Self.node(1), Self.node(2)]
        evidence.machines[Self.node(2)]?.presence = .unheard
        #expect(evidence.findings.first { $0.text.contains(lost) }?.level == .starting)
        evidence.machines[Self.node(2)]?.presence = .silent
        #expect(evidence.findings.first { $0.text.contains(lost) }?.level == .problem)
    }

    @Test("A quorum lost to servers outside the mesh is not blamed on the remaining server")
    func revokedMajorityAdvisesRestore() {
        var evidence = Self.healthy()
        (evidence.isRestorable, evidence.hasJustStarted) = (true, true)
        evidence.machines[Self.node(1)]?.isReady = false
        for index in 2...3 {
            evidence.machines[Self.node(index)] = nil
            evidence.members[index - 1].node = nil
        }
        let early = evidence.findings[0].remedy.text
        #expect(early.contains("may still be starting") && !early.contains("cluster restore"))
        evidence.revoked = [Self.node(2), Self.node(3)]
        let advice = evidence.findings[0].remedy.text
        let flags = (2...3).map { " --without \(Self.memberName($0))" }.joined()
        #expect(advice.contains("`edgevpn-swift cluster restore\(flags)`"))
        #expect(!advice.contains("doctor") && !advice.contains("may still be starting"))
    }

    private static func allServersFailing(_ detail: String) -> Roster {
        var evidence = healthy()
        for index in 1...3 { evidence.machines[node(index)]?.isReady = false }
        evidence.fail(with: detail)
        evidence.isRestorable = true
        return evidence
    }

    @Test("A snapshot is advised only if the data is damaged and no server works")
    func damagedServers() {
        func advisesSnapshot(_ evidence: Roster) -> Bool {
            evidence.findings.contains { $0.remedy.text.contains("cluster restore SNAPSHOT") }
        }
        var evidence = Self.allServersFailing("etcd exited: panic: freepages: failed")
        #expect(advisesSnapshot(evidence))
        evidence.machines[Self.node(2)]?.isReady = true
        #expect(!advisesSnapshot(evidence))
        #expect(!advisesSnapshot(Self.allServersFailing("address already in use")))
    }

    @Test(
        "A restore from an intact server is advised before a snapshot", arguments: [2, 3],
        [
            "walpb: crc mismatch", "wal: max entry size limit exceeded",
            "proto: illegal wireType 7", "fatal error: fault",
        ])
    func intactServer(servers: Int, error: String) throws {
        var evidence = Self.allServersFailing("etcd exited: discovery failed: \(error)")
        evidence.members.removeLast(3 - servers)
        let finding = try #require(evidence.findings.first { $0.machine?.id == evidence.node })
        let others = (2...servers).map { Remedy.Machine(Self.node($0), name: "n\($0)") }
        let restores: [Remedy.Action] = [
            .run(.clusterRestore(without: []), on: .oneOf(others)),
            .run(.clusterRestoreSnapshot(nil), on: .thisMachine),
        ]
        #expect(finding.remedy.steps.dropFirst().map(\.action) == restores)
    }

    @Test(
        "A server whose port or disk is unavailable is not advised to replace its data",
        arguments: [
            "bind: address already in use", "panic: write: no space left on device",
            "write supervisor.pid.new: No space left on device", "open: Read-only file system",
            "panic: write: disk quota exceeded",
        ])
    func hostFault(message: String) {
        var evidence = Self.healthy()
        evidence.machines[evidence.node]?.isReady = false
        (evidence.isCrashLooping, evidence.othersHaveQuorum) = (true, true)
        evidence.fail(with: "etcd exited: \(message)")
        #expect(evidence.findings.map(\.lastResort) == [nil])
    }

    @Test("etcd's user authentication is reported as the cause, not as a lost quorum")
    func authentication() {
        let findings = Self.allServersFailing("etcdserver: permission denied").findings
        #expect(findings.map(\.code) == ["server-failing"])
        #expect(findings[0].text.contains("authentication is enabled"))
        #expect(findings[0].remedy.text.contains("etcdctl --user root auth disable"))
        var restored = Self.allServersFailing("etcdserver: permission denied")
        restored.maintainer = restored.node
        #expect(restored.findings == findings)
    }

    @Test(
        "A server with the wrong etcd version is advised to install another, not to rejoin",
        arguments: [
            "invalid downgrade; server version is lower than determined cluster version",
            "cluster cannot be downgraded (current version: 3.4.23 is lower than 3.5)",
            "discovery failed: incompatible with current running cluster",
        ])
    func wrongVersion(message: String) {
        var evidence = Self.healthy()
        evidence.machines[evidence.node]?.isReady = false
        (evidence.isCrashLooping, evidence.othersHaveQuorum) = (true, true)
        evidence.datastore = "etcd"
        func advice() -> String { evidence.findings.map(\.remedy.text).joined() }
        evidence.fail(with: "etcd exited: invalid database")
        #expect(advice().contains("cluster rejoin"))
        evidence.fail(with: "etcd exited: \(message)")
        #expect(advice().contains("install the cluster's version of etcd"))
        #expect(!advice().contains("cluster rejoin"))
    }

    @Test("A lost quorum never advises running doctor on this machine", arguments: [1, 3])
    func ownFailure(servers: Int) throws {
        var evidence = Self.healthy()
        evidence.members.removeLast(3 - servers)
        for index in 1...2 { evidence.machines[Self.node(index)]?.isReady = false }
        evidence.condition = .failing
        let advice = try #require(evidence.findings.first { $0.code == "quorum-lost" }).remedy.text
        #expect(!advice.contains("n1") && advice.contains(servers == 1 ? "this machine" : "n2"))
    }

    @Test("A server that has just left does not count as remaining")
    func remainingServers() {
        var evidence = Self.healthy()
        #expect(evidence.remainingServers(without: evidence.node) == 2)
        evidence.machines[Self.node(3)]?.isLeaving = true
        #expect(evidence.remainingServers(without: evidence.node) == 1)
    }

    @Test("Only a newcomer that reaches no majority is advised that the token may be closed")
    func closedToken() {
        var evidence = Self.healthy()
        for index in 2...3 { evidence.machines[Self.node(index)]?.presence = .silent }
        evidence.isTokenClosable = true
        #expect(!evidence.findings[0].remedy.text.contains("admit"))
        evidence.node = Self.node(6)
        evidence.machines[evidence.node] = Machine(name: "n6")
        #expect(evidence.findings[0].remedy.text.contains("admit \(evidence.node)"))
        evidence.isTokenClosable = false
        #expect(!evidence.findings[0].remedy.text.contains("admit"))
    }

    @Test("A machine reports a lost quorum only if the servers that it cannot see are no majority")
    func cutOffMachineDoesNotGuess() {
        var evidence = Self.healthy()
        for index in 2...3 { evidence.machines[Self.node(index)]?.presence = .silent }
        #expect(
            evidence.findings[0].text.contains("cannot reach a majority of the servers: 1 of 3"))
        evidence.machines[Self.node(2)]?.presence = .stopped
        #expect(evidence.findings[0].text.contains("has no quorum: 1 of 3"))
    }

    @Test(
        "The only server is not advised to leave for a machine that waits for its slot",
        arguments: [1, 3])
    func slotAdvice(servers: Int) {
        var evidence = Self.healthy()
        (evidence.serverLimit, evidence.agents) = (servers, [])
        evidence.machines[Self.node(5)]?.joinStatus = ClusterJoinStatus(
            preference: .server, obstacle: .noPlace)
        #expect(evidence.findings.map { $0.remedy.text.contains("cluster leave") } == [servers > 1])
    }

    @Test("No agent is promoted while a server is down or another machine is joining")
    func promotionWaitsForHealthyDatastore() {
        var evidence = Self.healthy()
        evidence.members.removeLast()
        for index in 4...5 {
            evidence.machines[Self.node(index)]?.joinStatus = ClusterJoinStatus(
                preference: .auto)
        }
        #expect(
            evidence.agentPromotion == .promotionCandidate(Self.node(4)), "one at a time")
        var down = evidence
        down.machines[Self.node(2)]?.presence = .silent
        #expect(down.agentPromotion == .postponed)
        var joining = evidence
        joining.members[1].isVoter = false
        #expect(joining.agentPromotion == .postponed)
        evidence.serverLimit = 2
        #expect(evidence.agentPromotion == .complete)
    }

    @Test("An agent is advised to rejoin if its key is invalid, or after a long failure")
    func agentRejoins() {
        var evidence = Self.healthy()
        evidence.node = Self.node(4)
        evidence.machines[Self.node(4)]?.isReady = false
        evidence.othersHaveQuorum = true
        #expect(evidence.findings.map(\.lastResort) == [nil])
        evidence.isOutageLong = true
        #expect(evidence.findings.map(\.lastResort) == [.clusterRejoin])
        evidence.isOutageLong = false
        evidence.detail = "the CA certificate, the client certificate or its key is not valid"
        evidence.fault = .credentials
        #expect(evidence.findings.map(\.lastResort) == [.clusterRejoin])
    }

    @Test("The only server is advised to restore its own data if etcd runs without a quorum")
    func onlyServerRestores() {
        var evidence = Self.healthy()
        evidence.members.removeLast(2)
        evidence.machines[Self.node(1)]?.isReady = false
        evidence.isRestorable = true
        let restore: Remedy.Command = .clusterRestore(without: [])
        #expect(!evidence.findings.contains { $0.lastResort == restore })
        evidence.isOutageLong = true
        #expect(evidence.findings.contains { $0.lastResort == restore })
    }

    @Test("A later release's join status decodes, with unknown obstacles as `other`")
    func decodesNewerJoinStatus() throws {
        let known = ClusterJoinStatus(preference: .auto, obstacle: .startFails)
        #expect(try ClusterJoinStatus(decoding: known.encoded) == known)
        let later = try ClusterJoinStatus(decoding: [2, 9, 77, 1, 2, 3])
        #expect(later.preference == nil && later.obstacle == .other)
        #expect(throws: DecodingFailure.self) { try ClusterJoinStatus(decoding: [1, 0]) }
    }

    @Test("An alarm's finding begins with the alarm, and mentions no bootstrap")
    func alarmComesFirst() {
        var evidence = Self.healthy()
        let alarm = "split brain: the cluster has two histories"
        evidence.alarm = alarm
        evidence.detail = alarm
        for index in 1...2 {
            evidence.machines[Self.node(index)]?.joinStatus = ClusterJoinStatus(
                preference: .auto, obstacle: .alarm)
        }
        #expect(evidence.findings.first?.text == alarm)
        #expect(!evidence.findings.contains { $0.text.contains("bootstrap") })
    }
}
