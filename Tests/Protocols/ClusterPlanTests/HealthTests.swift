import ClusterPlan
import MeshBase
import Testing

/// Health findings for a cluster of three servers and two agents, as seen by one machine.
@Suite("Cluster health")
struct HealthTests {
    private typealias Machine = ClusterHealthState.Machine

    private static func node(_ index: Int) -> NodeID {
        NodeID(Bytes32(word0: UInt64(index) << 56, word1: 0, word2: 0, word3: 9))
    }

    private static func memberName(_ index: Int) -> String {
        EtcdPlan.memberName(hostname: "n\(index)", node: node(index))
    }

    /// n1 to n3 are servers, n4 and n5 are agents, and n1 is the local node.
    private static func healthy() -> ClusterHealthState {
        var evidence = ClusterHealthState(node: node(1))
        for index in 1...5 {
            evidence.machines[node(index)] = Machine(
                name: "n\(index)", role: index <= 3 ? .server : .agent)
        }
        evidence.members = (1...3).map { .init(name: memberName($0), node: node($0)) }
        evidence.agents = (4...5).map { ClusterAgent(name: memberName($0), node: node($0)) }
        return evidence
    }

    struct Situation: Sendable, CustomTestStringConvertible {
        var testDescription: String
        var change: @Sendable (inout ClusterHealthState) -> Void
        /// Level, code and machine name, most severe first.
        var findings: [String]

        init(
            _ title: String, _ findings: [String],
            _ change: @escaping @Sendable (inout ClusterHealthState) -> Void
        ) {
            testDescription = title
            self.findings = findings
            self.change = change
        }
    }

    @Test("Other machines report a pause, and how to end it")
    func pausedServer() throws {
        var evidence = Self.healthy()
        evidence.machines[Self.node(2)]?.isReady = false
        evidence.machines[Self.node(2)]?.standing = .init(preference: .auto, obstacle: .paused)
        let finding = try #require(evidence.findings.first)
        #expect(finding.text.contains("paused") && finding.remedy.text.contains("cluster resume"))
    }

    @Test(
        "A damaged cluster record leads to a rejoin only with a quorum", arguments: [true, false])
    func damagedRecord(hasQuorum: Bool) {
        var evidence = Self.healthy()
        evidence.machines[Self.node(1)]?.isReady = false
        evidence.condition = .failing
        evidence.detail = DatastoreFault.damagedRecordText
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
            evidence.machines[Self.node(index)]?.standing = .init(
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

    static let situations = [
        Situation("Everything works", []) { _ in },
        Situation(
            "Two of three servers are dead",
            ["outage quorum-lost ", "problem server-down n2", "problem server-down n3"]
        ) {
            $0.machines[node(2)]?.presence = .silent
            $0.machines[node(3)]?.presence = .unheard
            // These fail as a consequence, so only the dead servers are reported.
            $0.machines[node(1)]?.isReady = false
            $0.machines[node(4)]?.isReady = false
        },
        Situation("One of three servers is dead", ["problem server-down n3"]) {
            $0.machines[node(3)]?.presence = .silent
        },
        Situation("A server was switched off", ["problem server-down n3"]) {
            $0.machines[node(3)]?.presence = .stopped
        },
        Situation("The datastore of another server stopped", ["problem server-failing n2"]) {
            $0.machines[node(2)]?.isReady = false
        },
        Situation(
            "Every server has gone back to its K3s from before the adoption",
            [
                "outage foreign-datastore n1", "problem foreign-datastore n2",
                "problem foreign-datastore n3",
            ]
        ) {
            $0.isAdopted = true
            for index in 1...3 {
                $0.machines[node(index)]?.isReady = false
                $0.machines[node(index)]?.standing = .init(
                    preference: .auto, obstacle: .foreignDatastore)
            }
        },
        Situation("The datastore of this server stopped", ["outage server-failing n1"]) {
            $0.machines[node(1)]?.isReady = false
        },
        Situation(
            "Two datastores stopped on machines that answer",
            ["outage quorum-lost ", "problem server-failing n2", "problem server-failing n3"]
        ) {
            $0.machines[node(2)]?.isReady = false
            $0.machines[node(3)]?.isReady = false
        },
        Situation("A restore has stopped all datastores", ["outage maintenance n2"]) {
            for index in 1...5 { $0.machines[node(index)]?.isReady = false }
            $0.maintainer = node(2)
        },
        Situation("A server dies during an upgrade", ["problem server-down n3"]) {
            $0.machines[node(3)]?.presence = .silent
            $0.maintainer = node(2)
        },
        Situation("A server runs without --cluster", ["problem datastore-not-configured n2"]) {
            $0.machines[node(2)]?.isReady = false
            $0.siteFacts[node(2)] = SiteFact(preference: .none)
        },
        Situation("A server is leaving", []) {
            $0.machines[node(2)]?.isReady = false
            $0.machines[node(2)]?.isLeaving = true
        },
        Situation("A released member says nothing about its role", []) {
            $0.machines[node(2)]?.role = nil
        },
        Situation("A joiner is catching up", []) { $0.members[2].isVoter = false },
        Situation("A joiner does not come up", ["problem server-not-started n3"]) {
            $0.members[2].isStarted = false
            $0.members[2].isStalled = true
        },
        Situation("A server is listed as an agent", ["problem server-listed-as-agent n4"]) {
            $0.machines[node(4)]?.role = .server
        },
        Situation("A server is listed as an agent, too", []) {
            $0.agents.append(ClusterAgent(name: memberName(2), node: node(2)))
        },
        Situation("An agent was switched off", ["note agent-down n4"]) {
            $0.machines[node(4)]?.presence = .stopped
        },
        Situation("An agent lost the datastore", ["problem agent-failing n4"]) {
            $0.machines[node(4)]?.isReady = false
        },
        Situation("An agent never started", ["problem join-stuck n5"]) {
            $0.agents.removeLast()
            $0.machines[node(5)]?.role = nil
            $0.machines[node(5)]?.standing = ClusterJoinStatus(
                preference: .auto, obstacle: .startFails)
        },
        Situation("A join is stuck on a machine that is off by now", []) {
            $0.agents.removeLast()
            $0.machines[node(5)]?.presence = .silent
            $0.machines[node(5)]?.standing = ClusterJoinStatus(
                preference: .auto, obstacle: .noServer)
        },
        Situation("This machine does not get in", ["outage join-stuck n1"]) {
            $0.members.removeFirst()
            $0.serverLimit = 2
            $0.machines[node(1)]?.role = nil
            $0.machines[node(1)]?.standing = ClusterJoinStatus(
                preference: .agent, obstacle: .noServer)
        },
        Situation(
            "This machine has just booted, and its datastore fails to start as a learner",
            ["outage join-stuck n1"]
        ) {
            $0.members[0].isVoter = false
            $0.members[0].isStarted = false
            $0.machines[node(1)]?.role = nil
            $0.machines[node(1)]?.mayBeBooting = true
            $0.machines[node(1)]?.standing = ClusterJoinStatus(
                preference: .auto, obstacle: .startFails)
        },
        Situation("Another machine has an alarm", ["problem alarm n2"]) {
            $0.machines[node(2)]?.standing = ClusterJoinStatus(preference: .auto, obstacle: .alarm)
        },
        Situation("There is an alarm before anything was founded", ["outage alarm n1"]) {
            $0.founding = .alarm
            $0.alarmRemedy = Remedy(.startOver(tokenCommand: "token new"))
            ($0.members, $0.agents) = ([], [])
            $0.machines[node(1)]?.standing = ClusterJoinStatus(preference: .auto, obstacle: .alarm)
        },
        Situation("The certificate of a server was taken back", ["problem member-withdrawn n3"]) {
            $0.machines[node(3)] = nil
            $0.members[2].node = nil
            $0.revoked = [node(3)]
        },
        Situation("The certificate of an agent was taken back", ["problem member-withdrawn n5"]) {
            $0.machines[node(5)] = nil
            $0.revoked = [node(5)]
        },
        Situation("The certificate of this machine was taken back", ["outage withdrawn n1"]) {
            $0.revoked = [node(1)]
        },
        Situation("A member is no machine of the mesh", ["problem member-unknown n3"]) {
            $0.machines[node(3)] = nil
            $0.members[2].node = nil
        },
        Situation("A server left, and an agent may take its place", ["note servers-missing n5"]) {
            $0.members.removeLast()
            $0.machines[node(3)]?.role = nil
            $0.machines[node(4)]?.standing = ClusterJoinStatus(preference: .agent)
            $0.machines[node(5)]?.standing = ClusterJoinStatus(preference: .auto)
        },
        Situation("A server left, and every agent is to stay one", ["note servers-missing "]) {
            $0.members.removeLast()
            $0.machines[node(3)]?.role = nil
            $0.machines[node(4)]?.standing = ClusterJoinStatus(preference: .agent)
            $0.machines[node(5)]?.standing = ClusterJoinStatus(preference: .auto)
            $0.machines[node(5)]?.mayServe = false
        },
    ]

    @Test("Only a machine that may be a server is suggested as one", arguments: [false, true])
    func suggestsAllowedMachines(mayServe: Bool) {
        var evidence = HealthTests.healthy()
        evidence.members.removeLast()
        evidence.machines[Self.node(3)]?.role = nil
        evidence.machines[Self.node(3)]?.mayServe = mayServe
        for agent in [Self.node(4), Self.node(5)] {
            evidence.machines[agent]?.standing = ClusterJoinStatus(preference: .agent)
        }
        #expect(evidence.findings[0].remedy.text.contains("belongs in the cluster") == mayServe)
    }

    @Test("Each failure is reported once, with the affected machine", arguments: situations)
    func reportsEachFailureOnce(_ situation: Situation) {
        var evidence = HealthTests.healthy()
        situation.change(&evidence)
        let findings = evidence.findings
        #expect(
            findings.map { "\($0.level) \($0.code) \($0.machine?.name ?? "")" }
                == situation.findings)
        for finding in findings {
            #expect(!finding.text.isEmpty && !finding.remedy.steps.isEmpty)
            let words = finding.text + finding.remedy.text
            #expect(!words.contains("cluster explain"), "that command prints this remedy")
            #expect(
                finding.machine.map { $0.id == evidence.node || words.contains($0.name) } ?? true)
        }
    }

    @Test("The advice for a missing server names a machine that runs without a datastore")
    func missingServerNamesIdleMachine() {
        var evidence = HealthTests.healthy()
        evidence.members.removeLast()
        evidence.machines[HealthTests.node(3)]?.role = nil
        evidence.datastore = "etcd"
        let advice = evidence.findings.map(\.remedy.text).joined()
        #expect(advice.contains(#"set "cluster: etcd" in the configuration of n3 "#))
    }

    @Test("Without a quorum the remedy is a restore, never a member removal")
    func lostQuorumAdvisesRestore() {
        var evidence = HealthTests.healthy()
        for index in 2...3 { evidence.machines[HealthTests.node(index)]?.presence = .silent }
        #expect(!evidence.findings.contains { $0.remedy.text.contains("edgevpn-swift cluster") })
        evidence.isRestorable = true
        let remedies = evidence.findings.map(\.remedy.text)
        #expect(remedies[0].contains("`edgevpn-swift cluster restore --without n2 --without n3`"))
        #expect(!remedies.contains { $0.contains("cluster remove") })
        evidence.machines[HealthTests.node(2)]?.presence = .here
        let removal = "`edgevpn-swift cluster remove \(HealthTests.memberName(3))`"
        #expect(evidence.findings[0].remedy.text.contains(removal))
    }

    @Test("Absent lease voters are a problem on a new server, unless they may be booting")
    func newServerReportsLostLeaseVoters() {
        var evidence = HealthTests.healthy()
        evidence.hasJustStarted = true
        let lost = "1 of 2 lease voters"
        evidence.leaseVoters = [HealthTests.node(1), HealthTests.node(9)]
        #expect(evidence.findings.first { $0.text.contains(lost) }?.level == .problem)
        evidence.leaseVoters = [HealthTests.node(1), HealthTests.node(2)]
        evidence.machines[HealthTests.node(2)]?.presence = .unheard
        #expect(evidence.findings.first { $0.text.contains(lost) }?.level == .starting)
        evidence.machines[HealthTests.node(2)]?.presence = .silent
        #expect(evidence.findings.first { $0.text.contains(lost) }?.level == .problem)
    }

    @Test("A quorum lost to servers outside the mesh is not blamed on the remaining server")
    func revokedMajorityAdvisesRestore() {
        var evidence = HealthTests.healthy()
        (evidence.isRestorable, evidence.hasJustStarted) = (true, true)
        evidence.machines[HealthTests.node(1)]?.isReady = false
        for index in 2...3 {
            evidence.machines[HealthTests.node(index)] = nil
            evidence.members[index - 1].node = nil
        }
        let early = evidence.findings[0].remedy.text
        #expect(early.contains("may still be starting") && !early.contains("cluster restore"))
        evidence.revoked = [HealthTests.node(2), HealthTests.node(3)]
        let advice = evidence.findings[0].remedy.text
        let flags = (2...3).map { " --without \(HealthTests.memberName($0))" }.joined()
        #expect(advice.contains("`edgevpn-swift cluster restore\(flags)`"))
        #expect(!advice.contains("doctor") && !advice.contains("may still be starting"))
    }

    private static func allServersFailing(_ detail: String) -> ClusterHealthState {
        var evidence = healthy()
        for index in 1...3 { evidence.machines[node(index)]?.isReady = false }
        (evidence.detail, evidence.isRestorable) = (detail, true)
        return evidence
    }

    @Test("A snapshot is advised only if the data is damaged and no server works")
    func damagedServers() {
        func advisesSnapshot(_ evidence: ClusterHealthState) -> Bool {
            evidence.findings.contains { $0.remedy.text.contains("cluster restore SNAPSHOT") }
        }
        var evidence = HealthTests.allServersFailing("etcd exited: panic: freepages: failed")
        #expect(advisesSnapshot(evidence))
        evidence.machines[HealthTests.node(2)]?.isReady = true
        #expect(!advisesSnapshot(evidence))
        #expect(!advisesSnapshot(HealthTests.allServersFailing("address already in use")))
    }

    @Test(
        "A restore from an intact server is advised before a snapshot", arguments: [2, 3],
        ["walpb: crc mismatch", "wal: max entry size limit exceeded", "proto: illegal wireType 7"])
    func intactServer(servers: Int, error: String) throws {
        var evidence = HealthTests.allServersFailing("etcd exited: discovery failed: \(error)")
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
        var evidence = HealthTests.healthy()
        evidence.machines[evidence.node]?.isReady = false
        (evidence.isCrashLooping, evidence.othersHaveQuorum) = (true, true)
        evidence.detail = "etcd exited: \(message)"
        #expect(evidence.findings.map(\.lastResort) == [nil])
    }

    @Test("etcd's user authentication is reported as the cause, not as a lost quorum")
    func authentication() {
        let findings = HealthTests.allServersFailing("etcdserver: permission denied").findings
        #expect(findings.map(\.code) == ["server-failing"])
        #expect(findings[0].text.contains("authentication is enabled"))
        #expect(findings[0].remedy.text.contains("etcdctl --user root auth disable"))
        var restored = HealthTests.allServersFailing("etcdserver: permission denied")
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
        var evidence = HealthTests.healthy()
        evidence.machines[evidence.node]?.isReady = false
        (evidence.isCrashLooping, evidence.othersHaveQuorum) = (true, true)
        evidence.datastore = "etcd"
        func advice() -> String { evidence.findings.map(\.remedy.text).joined() }
        evidence.detail = "etcd exited: invalid database"
        #expect(advice().contains("cluster rejoin"))
        evidence.detail = "etcd exited: \(message)"
        #expect(advice().contains("install the cluster's version of etcd"))
        #expect(!advice().contains("cluster rejoin"))
    }

    @Test("A lost quorum never advises running doctor on this machine", arguments: [1, 3])
    func ownFailure(servers: Int) throws {
        var evidence = HealthTests.healthy()
        evidence.members.removeLast(3 - servers)
        for index in 1...2 { evidence.machines[Self.node(index)]?.isReady = false }
        evidence.condition = .failing
        let advice = try #require(evidence.findings.first { $0.code == "quorum-lost" }).remedy.text
        #expect(!advice.contains("n1") && advice.contains(servers == 1 ? "this machine" : "n2"))
    }

    @Test("A server that has just left does not count as remaining")
    func remainingServers() {
        var evidence = HealthTests.healthy()
        #expect(evidence.remainingServers(without: evidence.node) == 2)
        evidence.machines[Self.node(3)]?.isLeaving = true
        #expect(evidence.remainingServers(without: evidence.node) == 1)
    }

    @Test("Only a newcomer that reaches no majority is advised that the token may be closed")
    func closedToken() {
        var evidence = HealthTests.healthy()
        for index in 2...3 { evidence.machines[HealthTests.node(index)]?.presence = .silent }
        evidence.isTokenClosable = true
        #expect(!evidence.findings[0].remedy.text.contains("admit"))
        evidence.node = HealthTests.node(6)
        evidence.machines[evidence.node] = Machine(name: "n6")
        #expect(evidence.findings[0].remedy.text.contains("admit \(evidence.node)"))
        evidence.isTokenClosable = false
        #expect(!evidence.findings[0].remedy.text.contains("admit"))
    }

    @Test("A machine reports a lost quorum only if the servers that it cannot see are no majority")
    func cutOffMachineDoesNotGuess() {
        var evidence = HealthTests.healthy()
        for index in 2...3 { evidence.machines[HealthTests.node(index)]?.presence = .silent }
        #expect(
            evidence.findings[0].text.contains("cannot reach a majority of the servers: 1 of 3"))
        evidence.machines[HealthTests.node(2)]?.presence = .stopped
        #expect(evidence.findings[0].text.contains("has no quorum: 1 of 3"))
    }

    @Test(
        "The only server is not advised to leave for a machine that waits for its slot",
        arguments: [1, 3])
    func slotAdvice(servers: Int) {
        var evidence = HealthTests.healthy()
        (evidence.serverLimit, evidence.agents) = (servers, [])
        evidence.machines[HealthTests.node(5)]?.standing = ClusterJoinStatus(
            preference: .server, obstacle: .noPlace)
        #expect(evidence.findings.map { $0.remedy.text.contains("cluster leave") } == [servers > 1])
    }

    @Test("No agent is promoted while a server is down or another machine is joining")
    func promotionWaitsForHealthyDatastore() {
        var evidence = HealthTests.healthy()
        evidence.members.removeLast()
        for index in 4...5 {
            evidence.machines[HealthTests.node(index)]?.standing = ClusterJoinStatus(
                preference: .auto)
        }
        #expect(
            evidence.agentPromotion == .promotionCandidate(HealthTests.node(4)), "one at a time")
        var down = evidence
        down.machines[HealthTests.node(2)]?.presence = .silent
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
            evidence.machines[Self.node(index)]?.standing = ClusterJoinStatus(
                preference: .auto, obstacle: .alarm)
        }
        #expect(evidence.findings.first?.text == alarm)
        #expect(!evidence.findings.contains { $0.text.contains("bootstrap") })
    }
}
