import ClusterFixtures
import ClusterModel
import MeshBase
import Testing

@Suite("The findings for each failure of a cluster")
struct HealthSituationTests: HealthFixture {
    struct Situation: Sendable, CustomTestStringConvertible {
        var testDescription: String
        var change: @Sendable (inout Roster) -> Void
        /// Level, code and machine name, most severe first.
        var findings: [String]

        init(
            _ title: String, _ findings: [String],
            _ change: @escaping @Sendable (inout Roster) -> Void
        ) {
            testDescription = title
            self.findings = findings
            self.change = change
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
                $0.machines[node(index)]?.joinStatus = .init(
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
            $0.machines[node(5)]?.joinStatus = ClusterJoinStatus(
                preference: .auto, obstacle: .startFails)
        },
        Situation("A join is stuck on a machine that is off by now", []) {
            $0.agents.removeLast()
            $0.machines[node(5)]?.presence = .silent
            $0.machines[node(5)]?.joinStatus = ClusterJoinStatus(
                preference: .auto, obstacle: .noServer)
        },
        Situation("This machine does not get in", ["outage join-stuck n1"]) {
            $0.members.removeFirst()
            $0.serverLimit = 2
            $0.machines[node(1)]?.role = nil
            $0.machines[node(1)]?.joinStatus = ClusterJoinStatus(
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
            $0.machines[node(1)]?.joinStatus = ClusterJoinStatus(
                preference: .auto, obstacle: .startFails)
        },
        Situation("Another machine has an alarm", ["problem alarm n2"]) {
            $0.machines[node(2)]?.joinStatus = ClusterJoinStatus(
                preference: .auto, obstacle: .alarm)
        },
        Situation("There is an alarm before anything was founded", ["outage alarm n1"]) {
            $0.bootstrapping = .alarm
            $0.alarmRemedy = Remedy(.startOver(tokenCommand: "token new"))
            ($0.members, $0.agents) = ([], [])
            $0.machines[node(1)]?.joinStatus = ClusterJoinStatus(
                preference: .auto, obstacle: .alarm)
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
            $0.machines[node(4)]?.joinStatus = ClusterJoinStatus(preference: .agent)
            $0.machines[node(5)]?.joinStatus = ClusterJoinStatus(preference: .auto)
        },
        Situation("A server left, and every agent is to stay one", ["note servers-missing "]) {
            $0.members.removeLast()
            $0.machines[node(3)]?.role = nil
            $0.machines[node(4)]?.joinStatus = ClusterJoinStatus(preference: .agent)
            $0.machines[node(5)]?.joinStatus = ClusterJoinStatus(preference: .auto)
            $0.machines[node(5)]?.mayServe = false
        },
    ]

    @Test("Each failure is reported once, with the affected machine", arguments: situations)
    func reportsEachFailureOnce(_ situation: Situation) {
        var evidence = Self.healthy()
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
}
