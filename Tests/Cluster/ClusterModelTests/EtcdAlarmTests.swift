import ClusterModel
import MeshBase
import Testing

@Suite("Alarms of etcd")
struct EtcdAlarmTests {
    @Test("Every alarm but NOSPACE is recognized, with or without a member ID")
    func parsing() {
        #expect(EtcdAlarm(statusErrors: []) == nil)
        #expect(EtcdAlarm(statusErrors: ["etcdserver: no leader", "alarm:NOSPACE "]) == nil)
        #expect(EtcdAlarm(statusErrors: ["alarm:CORRUPT "]) == .corrupt)
        #expect(EtcdAlarm(statusErrors: ["alarm:7 ", "memberID:5 alarm:CORRUPT "]) == .corrupt)
        #expect(EtcdAlarm(statusErrors: ["alarm:NOSPACE ", "memberID:5 alarm:7 "]) == .unknownType)
    }

    @Test("A server reports an alarm as an outage with a remedy", arguments: EtcdAlarm.allCases)
    func outage(alarm: EtcdAlarm) throws {
        let node = NodeID(.zero)
        var health = Roster(node: node)
        health.machines[node] = .init(name: "n1", role: .server)
        health.members = [.init(name: "n1-000000", node: node)]
        health.etcdAlarm = alarm
        let finding = try #require(health.findings.first { $0.has(.datastoreAlarm) })
        #expect(finding.level == .outage)
        // The only server cannot differ from a majority, and must never be told to rejoin.
        #expect(finding.remedy.steps.isEmpty == (alarm == .corruptHere))
    }

    @Test("The remedy replaces data only on the server that differs, and after disarming")
    func remedies() {
        func actions(_ verdict: EtcdConsistencyCheck.Verdict) -> [Remedy.Action] {
            EtcdAlarm.corrupt.explained(by: verdict).finding.remedy.steps.flatMap(\.actions)
        }
        let disarm = Remedy.Action.shell(
            "eval \"$(edgevpn-swift cluster env)\" && etcdctl alarm disarm")
        #expect(actions(.consistent) == [disarm])
        #expect(actions(.divergent) == [disarm, .run(.clusterRejoin, on: .thisMachine)])
        #expect(actions(.othersDiverge).allSatisfy { $0 != disarm && $0.loss == nil })
        #expect(EtcdAlarm.unknownType.explained(by: .divergent) == .unknownType)
    }

    @Test("An alarm discards the last verdict, and the data is compared at once and every minute")
    func comparison() {
        var check = EtcdConsistencyCheck()
        check.note(.consistent, at: .zero)
        var times: [Int] = []
        for second in stride(from: 10, through: 400, by: 10) {
            let now: BootInstant = .zero + .seconds(second)
            check.noteAlarm(isRaised: (100..<230).contains(second), at: now)
            if second == 100 { #expect(check.lastVerdict == .unknown) }
            guard check.isDue(at: now) else { continue }
            times.append(second)
            check.note(.consistent, at: now)
        }
        #expect(times == [100, 160, 220, 280])
    }
}
