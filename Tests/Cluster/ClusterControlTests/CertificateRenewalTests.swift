import ClusterControl
import ClusterModel
import Cryptography
import MeshBase
import Testing

private let day: UInt64 = 86_400

private func node(_ number: Int) -> NodeID {
    NodeID(Bytes32(word0: UInt64(number), word1: 0, word2: 0, word3: 0))
}

/// One machine whose K3s stops for two minutes at each restart.
private struct Machine {
    var renewal = CertificateRenewal()
    var conditions = CertificateRenewal.Conditions(
        wallTime: 1_800_000_000, roster: Roster(node: node(9)))
    /// The expiry of the files, which the published report can lag behind.
    var expiry: UInt64
    var renews = true
    var isLeaseFree = true
    var restarts = 0
    var now = BootInstant(nanoseconds: 1)
    private var returnsAt = BootInstant.zero

    init(daysLeft: UInt64, role: DatastoreRole = .server, servers: [Bool] = [true, true, true]) {
        expiry = conditions.wallTime + daysLeft * day
        conditions.expiry = expiry
        conditions.roster.machines[node(9)] = Roster.Machine(name: "own", role: role)
        for (index, isReady) in servers.enumerated() { addServer(index, isReady: isReady) }
    }

    mutating func addServer(_ index: Int, isReady: Bool) {
        conditions.roster.machines[node(index)] = Roster.Machine(
            name: "n\(index)", role: .server, isReady: isReady)
        conditions.roster.members.append(Roster.Member(name: "n\(index)", node: node(index)))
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
        var current = conditions
        if now < returnsAt { current.roster.machines[node(9)]?.isReady = false }
        let holdsLease = isLeaseFree && renewal.leaseSession != nil
        var actions: [MaintenanceAction] = []
        renewal.advance(current, holdsLease: holdsLease, random: 299, at: now, into: &actions)
        if now < returnsAt { #expect(renewal.leaseSession != nil, "K3s is not back yet") }
        for action in actions {
            switch action {
            case .publish(_, let value):
                conditions.lastRestart = CertificateRenewal.restartTime(in: value)
            case .run(.readReport):
                var report = MaintenanceReport()
                (report.certificateExpiry, conditions.expiry) = (expiry, expiry)
                renewal.finishTask(.report(report), at: now)
            case .run(.restart):
                #expect(holdsLease)
                (restarts, returnsAt) = (restarts + 1, now + .seconds(120))
                if renews { expiry = conditions.wallTime + 365 * day }
                conditions.expiry = expiry
                renewal.finishTask(.done, at: now)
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

    @Test("K3s restarts once, 60 days before the expiry, and the lease is released")
    func restartsInTime() {
        var machine = Machine(daysLeft: 62)
        #expect(machine.run(seconds: 2 * day - 1) == 0)
        #expect(machine.run(seconds: 3_600) == 1)
        #expect(machine.renewal.leaseSession == nil)
        #expect(machine.run(seconds: 50 * day) == 1)
    }

    @Test("A server needs every server to be ready, and an agent needs a majority")
    func needsHealthyServers() {
        #expect(restarts(Machine(daysLeft: 9, servers: [true])) == 1)
        #expect(restarts(Machine(daysLeft: 9, servers: [true, true, false])) == 0)
        #expect(restarts(Machine(daysLeft: 9, servers: [])) == 0)
        #expect(restarts(Machine(daysLeft: 9, role: .agent, servers: [true, true, false])) == 1)
        #expect(restarts(Machine(daysLeft: 9, role: .agent, servers: [true, false, false])) == 0)
        #expect(
            restarts(Machine(daysLeft: 9)) {
                $0.conditions.roster.machines[node(9)]?.isReady = false
            } == 0)
    }

    @Test("In the last week, a server that stays down no longer delays the others")
    func expiryIsNear() {
        #expect(restarts(Machine(daysLeft: 6, servers: [true, true, false])) == 1)
        #expect(restarts(Machine(daysLeft: 6, servers: [true, false, false])) == 0)
    }

    @Test("K3s does not restart during a restore, without the lease, or for an outdated report")
    func waitsForOtherOperations() {
        #expect(restarts(Machine(daysLeft: 9)) { $0.conditions.isRestoring = true } == 0)
        #expect(restarts(Machine(daysLeft: 9)) { $0.isLeaseFree = false } == 0)
        #expect(restarts(Machine(daysLeft: 9)) { $0.expiry += 300 * day } == 0)
    }

    @Test("K3s does not restart while a move changes the servers")
    func waitsForMoves() {
        var machine = Machine(daysLeft: 9)
        #expect(machine.run(seconds: 1_500) == 0)
        machine.conditions.roster.machines[node(8)] = Roster.Machine(name: "agent", role: .agent)
        machine.conditions.roster.machines[node(8)]?.isLeaving = true
        #expect(machine.run(seconds: 1_500) == 0)
        machine.addServer(3, isReady: true)
        #expect(machine.run(seconds: 1_500) == 0)
        #expect(machine.run(seconds: 3_600) == 1)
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
