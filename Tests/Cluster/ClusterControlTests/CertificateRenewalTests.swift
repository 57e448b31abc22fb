import ClusterControl
import ClusterModel
import Cryptography
import MeshBase
import Testing

private let day: UInt64 = 86_400

/// One machine, whose planner grants what it is asked for.
private struct Machine {
    var renewal = CertificateRenewal()
    var conditions = CertificateRenewal.Conditions(wallTime: 1_800_000_000)
    /// The expiry of the files, which the published report can lag behind.
    var expiry: UInt64
    var renews = true
    var getsTurn = true
    var restarts = 0
    var now = BootInstant(nanoseconds: 1)

    init(daysLeft: UInt64) {
        expiry = conditions.wallTime + daysLeft * day
        conditions.expiry = expiry
    }

    /// - Returns: the number of restarts so far.
    mutating func run(seconds: UInt64) -> Int {
        let (start, wallStart) = (now, conditions.wallTime)
        while renewal.deadline <= start + .seconds(seconds) {
            now = max(now, renewal.deadline)
            conditions.wallTime = wallStart + UInt64((now - start).components.seconds)
            step()
        }
        (now, conditions.wallTime) = (start + .seconds(seconds), wallStart + seconds)
        return restarts
    }

    private mutating func step() {
        conditions.granted = getsTurn ? renewal.change : nil
        var actions: [MaintenanceAction] = []
        renewal.advance(conditions, at: now, into: &actions)
        for action in actions {
            switch action {
            case .publish(_, let value):
                conditions.lastRestart = CertificateRenewal.restartTime(in: value)
            case .run(.readReport):
                var report = MaintenanceReport()
                (report.certificateExpiry, conditions.expiry) = (expiry, expiry)
                renewal.finishTask(.report(report))
            case .run(.restart):
                #expect(conditions.granted != nil)
                restarts += 1
                if renews { expiry = conditions.wallTime + 365 * day }
                conditions.expiry = expiry
                renewal.finishTask(.done)
            default: break
            }
        }
    }
}

@Suite("Restarts that renew K3s certificates") struct CertificateRenewalTests {
    private func restarts(
        _ machine: Machine, _ change: (inout Machine) -> Void = { _ in }
    ) -> Int {
        var machine = machine
        change(&machine)
        return machine.run(seconds: 4 * 3_600)
    }

    @Test("K3s restarts once, 60 days before the expiry, and its turn ends")
    func restartsInTime() {
        var machine = Machine(daysLeft: 62)
        #expect(machine.run(seconds: 2 * day - 1) == 0)
        #expect(machine.run(seconds: 3_600) == 1)
        #expect(machine.renewal.change == nil)
        #expect(machine.run(seconds: 50 * day) == 1)
    }

    @Test("In the last week, the renewal becomes urgent")
    func expiryIsNear() {
        var machine = Machine(daysLeft: 8)
        machine.getsTurn = false
        #expect(machine.run(seconds: 3_600) == 0 && machine.renewal.change == .renewal)
        machine.conditions.wallTime += 2 * day
        #expect(machine.run(seconds: 60) == 0 && machine.renewal.change == .urgentRenewal)
    }

    @Test("K3s does not restart without a turn, or for an outdated report")
    func waitsForItsTurn() {
        #expect(restarts(Machine(daysLeft: 9)) == 1)
        #expect(restarts(Machine(daysLeft: 9)) { $0.getsTurn = false } == 0)
        #expect(restarts(Machine(daysLeft: 9)) { $0.expiry += 300 * day } == 0)
    }

    @Test("A restart that renews nothing is not repeated for 45 days, even by a restarted node")
    func doesNotLoop() {
        var machine = Machine(daysLeft: 59)
        machine.renews = false
        #expect(machine.run(seconds: day) == 1)
        machine.renewal = CertificateRenewal()
        #expect(machine.run(seconds: 43 * day) == 1)
        #expect(machine.run(seconds: 2 * day) == 2)
    }

    @Test("A clock that keeps jumping causes one restart, and does not block a later renewal")
    func survivesWrongClocks() {
        var machine = Machine(daysLeft: 365)
        for _ in 0..<3 {
            machine.conditions.wallTime += 400 * day
            #expect(machine.run(seconds: 7_200) == 1)
        }
        let future = machine.conditions.lastRestart
        #expect(restarts(Machine(daysLeft: 9)) { $0.conditions.lastRestart = future } == 1)
    }
}
