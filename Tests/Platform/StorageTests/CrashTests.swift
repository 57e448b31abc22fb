import Cryptography
import MeshBase
import Prerequisites
import Storage
import Testing

let location = StateLocation(path: "/s")
let survivals: [CrashingDisk.Survival] =
    [.none, .all] + (1...12).map { .some(seed: $0) }

/// Injects a power loss or an I/O error at each step of `work`, and calls `examine` with every disk
/// state that the next start may find.
func everyCrash(
    of work: (CrashingDisk) -> Void, from start: () -> CrashingDisk = CrashingDisk.init,
    survivals: [CrashingDisk.Survival] = survivals,
    examine: (CrashingDisk, String) throws -> Void
) rethrows {
    let whole = start()
    work(whole)
    for stop in 0...whole.steps {
        let cut = start()
        cut.stopAt = stop
        work(cut)
        for survival in survivals {
            try examine(cut.afterPowerCut(survival), "power cut at step \(stop), \(survival)")
        }
        try examine(cut.afterKill(), "killed at step \(stop)")

        let broken = start()
        broken.failAt = stop
        work(broken)
        for survival in survivals {
            try examine(broken.afterPowerCut(survival), "step \(stop) failed, \(survival)")
        }
        try examine(broken.afterKill(), "step \(stop) failed, killed")
    }
}

private func value(_ number: Int) -> [UInt8] {
    // More than one sector, so that a write can tear.
    [UInt8](repeating: UInt8(number), count: 1500 + number)
}

@Suite("Crashes at every step", .needsReleaseBuild)
struct CrashTests {
    static let registerKind = FileKind(tag: "Test", version: 1)

    private static func openRegister(_ disk: CrashingDisk) throws(StorageError) -> RegisterFile {
        let directory = try StateDirectory(location, fileSystem: disk)
        return try RegisterFile(
            name: "register", kind: registerKind, slotSize: 4096, in: directory)
    }

    /// The number of the value that a register holds, 0 for none.
    private static func number(in register: RegisterFile) -> Int {
        register.value.map { Int($0[0]) } ?? 0
    }

    /// The progress of one run, tracked outside the disk.
    private final class Log {
        var attempted = 0
        var acknowledged = 0
        func note(_ seen: Int) { acknowledged = max(acknowledged, seen) }
    }

    private static func storeThree(_ disk: CrashingDisk, _ log: Log) {
        guard let register = try? openRegister(disk) else { return }
        log.note(number(in: register))
        let first = number(in: register) + 1
        for next in first..<first + 3 {
            log.attempted = next
            guard (try? register.store(value(next))) != nil else { return }
            log.acknowledged = next
        }
    }

    @Test("A register never loses an acknowledged value")
    func registerKeepsAcknowledgedValue() throws {
        var log = Log()
        try everyCrash(
            of: { disk in
                log = Log()
                Self.storeThree(disk, log)
            },
            examine: { disk, crashPoint in
                let register = try Self.openRegister(disk)
                let seen = Self.number(in: register)
                #expect(seen >= log.acknowledged && seen <= log.attempted, "\(crashPoint)")
                if seen > 0 { #expect(register.value == value(seen), "\(crashPoint)") }
            })
    }

    /// The recovery crashes too, after the application may have acted on what it read. A value that
    /// was read once must never be lost.
    @Test("A register survives a crash during recovery")
    func registerSurvivesCrashDuringRecovery() throws {
        var disks: [(CrashingDisk, Int, String)] = []
        var known: Set<[UInt64]> = []
        var log = Log()
        everyCrash(
            of: { disk in
                log = Log()
                Self.storeThree(disk, log)
            },
            examine: { disk, crashPoint in
                guard known.insert([disk.fingerprint, UInt64(log.acknowledged)]).inserted else {
                    return
                }
                disks.append((disk, log.acknowledged, crashPoint))
            })
        for (disk, acknowledged, first) in disks {
            let second = Log()
            try everyCrash(
                of: { disk in
                    second.acknowledged = acknowledged
                    if let register = try? Self.openRegister(disk) {
                        second.note(Self.number(in: register))
                    }
                },
                from: { disk.afterKill() },
                survivals: [.none, .all, .some(seed: 1), .some(seed: 2)],
                examine: { disk, crashPoint in
                    let seen = Self.number(in: try Self.openRegister(disk))
                    #expect(seen >= second.acknowledged, "\(first), then \(crashPoint)")
                })
        }
    }

    @Test("A register rejects writes after a failure until it is reopened")
    func failedRegisterRejectsWritesUntilReopened() throws {
        let disk = CrashingDisk()
        let register = try Self.openRegister(disk)
        try register.store(value(1))
        disk.failAt = disk.steps + 1
        #expect(throws: StorageError.self) { try register.store(value(2)) }
        #expect(throws: StorageError.failedEarlier(path: "/s/register")) {
            try register.store(value(3))
        }
        #expect(register.value == value(1))
    }

    // MARK: Ledger

    private static func openLedger(_ disk: CrashingDisk)
        throws(StorageError) -> (file: LedgerFile, recovery: LedgerFile.Recovery)
    {
        let directory = try StateDirectory(location, fileSystem: disk)
        return try LedgerFile.open(name: "ledger", kind: registerKind, in: directory)
    }

    @Test("After a crash, a ledger holds a prefix that includes every acknowledged record")
    func ledgerKeepsAcknowledgedRecords() throws {
        let all = (1...9).map(value)
        var acknowledged = 0
        try everyCrash(
            of: { disk in
                acknowledged = 0
                guard let (ledger, _) = try? Self.openLedger(disk) else { return }
                for start in stride(from: 0, to: 9, by: 3) {
                    let batch = Array(all[start..<start + 3])
                    guard (try? ledger.append(batch)) != nil else { return }
                    acknowledged = start + 3
                }
            },
            examine: { disk, crashPoint in
                let (ledger, recovery) = try Self.openLedger(disk)
                let count = recovery.records.count
                #expect(count >= acknowledged, "\(crashPoint)")
                #expect(recovery.records == Array(all.prefix(count)), "\(crashPoint)")
                // Records that were read may have been acted on, so they must be durable.
                let reread = try Self.openLedger(disk.afterPowerCut(.none)).recovery
                #expect(reread.records == recovery.records, "\(crashPoint)")
                try ledger.append([value(100)])
                let again = try Self.openLedger(disk.afterPowerCut(.none)).recovery
                #expect(again.records == recovery.records + [value(100)], "\(crashPoint)")
                #expect(again.truncatedBytes == 0)
            })
    }

    @Test("A crash during compaction leaves either the old records or the new ones")
    func compactionIsAtomic() throws {
        let old = (1...4).map(value)
        let new = [value(8), value(9)]
        var isDone = false
        try everyCrash(
            of: { disk in
                isDone = false
                guard let (ledger, _) = try? Self.openLedger(disk) else { return }
                guard (try? ledger.compact(new)) != nil else { return }
                isDone = true
            },
            from: {
                let disk = CrashingDisk()
                try? Self.openLedger(disk).file.append(old)
                return disk.afterPowerCut(.none)
            },
            examine: { disk, crashPoint in
                let found = try Self.openLedger(disk).recovery.records
                #expect(found == new || (found == old && !isDone), "\(crashPoint)")
            })
    }

    @Test("Compaction repairs a ledger after a failed append")
    func compactionRepairsFailedAppend() throws {
        let disk = CrashingDisk()
        let (ledger, _) = try Self.openLedger(disk)
        try ledger.append([value(1)])
        disk.failAt = disk.steps + 1
        #expect(throws: StorageError.self) { try ledger.append([value(2)]) }
        #expect(throws: StorageError.failedEarlier(path: "/s/ledger")) {
            try ledger.append([value(3)])
        }
        try ledger.compact([value(1), value(4)])
        try ledger.append([value(5)])
        let found = try Self.openLedger(disk.afterPowerCut(.none)).recovery.records
        #expect(found == [value(1), value(4), value(5)])
    }

    // MARK: Atomic files

    @Test("After a crash, an atomic file holds either the old value or the new one")
    func atomicFileSurvivesCrash() throws {
        func file(_ disk: CrashingDisk) throws(StorageError) -> AtomicFile {
            let directory = try StateDirectory(location, fileSystem: disk)
            return AtomicFile(
                name: "value", kind: Self.registerKind, limit: 10_000, in: directory)
        }
        var acknowledged = 0
        var attempted = 0
        try everyCrash(
            of: { disk in
                (acknowledged, attempted) = (0, 0)
                guard let file = try? file(disk) else { return }
                for next in 1...3 {
                    attempted = next
                    guard (try? file.store(value(next))) != nil else { return }
                    acknowledged = next
                }
            },
            examine: { disk, crashPoint in
                let found = try file(disk).load().map { Int($0.payload[0]) } ?? 0
                #expect(found >= acknowledged && found <= attempted, "\(crashPoint)")
            })
    }

    @Test("After a crash, an identity is either complete or missing")
    func identityCreationIsAtomic() throws {
        let seed = Bytes32(word0: 1, word1: 2, word2: 3, word3: 4)
        let tunnel = Bytes32(word0: 5, word1: 6, word2: 7, word3: 8)
        var isMade = false
        try everyCrash(
            of: { disk in
                isMade = false
                guard let directory = try? StateDirectory(location, fileSystem: disk) else {
                    return
                }
                let secrets = IdentitySecrets(
                    signingSeed: SecretBytes(seed), tunnelSecret: SecretBytes(tunnel))
                isMade = (try? IdentityFile.create(secrets, in: directory)) != nil
            },
            examine: { disk, crashPoint in
                let directory = try StateDirectory(location, fileSystem: disk)
                let found = try IdentityFile.load(in: directory)
                #expect(found != nil || !isMade, "\(crashPoint)")
                if let found {
                    #expect(found.signingSeed.exposedCopy() == seed.bytes, "\(crashPoint)")
                    #expect(found.tunnelSecret.exposedCopy() == tunnel.bytes, "\(crashPoint)")
                    // An identity that was loaded once must be durable.
                    let next = try StateDirectory(
                        location, fileSystem: disk.afterPowerCut(.none))
                    #expect(try IdentityFile.load(in: next) != nil, "\(crashPoint)")
                }
            })
    }
}
