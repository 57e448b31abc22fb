import Prerequisites
import Storage
import Testing

private let kind = FileKind(tag: "Test", version: 1)

/// Larger than one sector. Every byte identifies the value.
private func value(_ number: Int) -> [UInt8] {
    [UInt8](repeating: UInt8(number), count: 1500 + number)
}

/// Simulates a power loss during one write. Tries every prefix and every subset of its sectors,
/// each with the file's old and new length.
@Suite("Torn writes", .needsReleaseBuild)
struct TornWriteTests {
    /// Returns every outcome of one interrupted write.
    static func tears(of disk: CrashingDisk) -> [CrashingDisk.Survival] {
        guard let (offset, count) = disk.lastPendingWrite else { return [] }
        let sectors = (offset + count - 1) / 512 - offset / 512 + 1
        return [true, false].flatMap { length in
            (0...count).map { .torn(bytes: $0, length: length) }
                + (0..<UInt(1) << sectors).map { .sectors(mask: $0, length: length) }
        }
    }

    /// Calls `examine` with every disk state that a power loss after one of `work`'s writes can
    /// leave.
    static func everyTear(
        of work: (CrashingDisk) -> Void, from start: () -> CrashingDisk,
        examine: (CrashingDisk, String) throws -> Void
    ) rethrows {
        let whole = start()
        work(whole)
        for stop in 0...whole.steps {
            let cut = start()
            // The step after a write is its sync, so none of the write is durable yet.
            cut.stopAt = stop
            work(cut)
            for survival in tears(of: cut) {
                try examine(cut.afterPowerCut(survival), "step \(stop), \(survival)")
            }
        }
    }

    private static func openRegister(_ disk: CrashingDisk) throws(StorageError) -> RegisterFile {
        let directory = try StateDirectory(location, fileSystem: disk)
        return try RegisterFile(name: "register", kind: kind, slotSize: 4096, in: directory)
    }

    @Test("A register writes only the blocks that its value occupies")
    func registerWritesOnlyOccupiedBlocks() throws {
        let disk = CrashingDisk()
        func open() throws -> RegisterFile {
            let directory = try StateDirectory(location, fileSystem: disk)
            return try RegisterFile(name: "register", kind: kind, slotSize: 65_536, in: directory)
        }
        try open().store([UInt8](repeating: 9, count: 60_000))
        try open().store(value(1))
        #expect(try open().value == value(1))
        #expect(disk.bytes(of: "/s/register")?[4_096] == 9)
    }

    @Test("After a torn write, a register holds either the old value or the new one")
    func registerSurvivesTornWrite() throws {
        let known = CrashingDisk()
        try Self.openRegister(known).store(value(1))
        var disks = 0
        var acknowledged = 1
        try Self.everyTear(
            of: { disk in
                acknowledged = 1
                guard let register = try? Self.openRegister(disk) else { return }
                if (try? register.store(value(2))) != nil { acknowledged = 2 }
            },
            from: { known.afterPowerCut(.none) },
            examine: { disk, crashPoint in
                disks += 1
                let register = try Self.openRegister(disk)
                let seen = register.value.map { Int($0[0]) } ?? 0
                #expect(seen >= acknowledged && register.value == value(seen), "\(crashPoint)")
                // The next start must read the same value.
                guard disks % 16 == 0 else { return }
                let again = try Self.openRegister(disk.afterPowerCut(.none))
                #expect(again.value == value(seen), "\(crashPoint)")
            })
        print("\(disks) torn registers")
        #expect(disks > 4 * 2 * (4096 + 256))
    }

    private static func openLedger(_ disk: CrashingDisk)
        throws(StorageError) -> (file: LedgerFile, recovery: LedgerFile.Recovery)
    {
        let directory = try StateDirectory(location, fileSystem: disk)
        return try LedgerFile.open(name: "ledger", kind: kind, in: directory)
    }

    /// Appends several records in one write, at an offset that is not sector-aligned.
    @Test("After a torn write, a ledger holds a prefix of the appended records")
    func ledgerKeepsPrefixAfterTornWrite() throws {
        let known = CrashingDisk()
        let old = [value(1)]
        try Self.openLedger(known).file.append(old)
        let new = [[UInt8](repeating: 2, count: 700), [3], value(4)]
        var disks = 0
        var isDone = false
        try Self.everyTear(
            of: { disk in
                isDone = false
                guard let (ledger, _) = try? Self.openLedger(disk) else { return }
                isDone = (try? ledger.append(new)) != nil
            },
            from: { known.afterPowerCut(.none) },
            examine: { disk, crashPoint in
                disks += 1
                let (ledger, recovery) = try Self.openLedger(disk)
                let count = recovery.records.count
                #expect(count >= (isDone ? 4 : 1), "\(crashPoint)")
                #expect(recovery.records == Array((old + new).prefix(count)), "\(crashPoint)")
                guard disks % 16 == 0 else { return }
                try ledger.append([[9]])
                let again = try Self.openLedger(disk.afterPowerCut(.none)).recovery
                #expect(again.records == recovery.records + [[9]], "\(crashPoint)")
            })
        print("\(disks) torn ledgers")
        #expect(disks > 4000)
    }
}

/// The disk silently mishandles one operation. The file must be recovered or rejected, and must
/// never return an older value or another file's bytes.
@Suite("Silent disk faults", .needsReleaseBuild)
struct LyingDiskTests {
    private static func openRegister(_ disk: CrashingDisk) throws(StorageError) -> RegisterFile {
        let directory = try StateDirectory(location, fileSystem: disk)
        return try RegisterFile(name: "register", kind: kind, slotSize: 4096, in: directory)
    }

    /// Returns a disk with a register that holds value 1, and a ledger.
    private static func start() throws -> CrashingDisk {
        let disk = CrashingDisk()
        let directory = try StateDirectory(location, fileSystem: disk)
        let register = try RegisterFile(name: "register", kind: kind, slotSize: 4096, in: directory)
        try register.store(value(1))
        let ledger = try LedgerFile.open(name: "ledger", kind: kind, in: directory).file
        try ledger.append([value(7), value(8)])
        return disk.afterPowerCut(.none)
    }

    /// Stores two more values, and returns the last one that was acknowledged.
    private static func storeTwo(_ disk: CrashingDisk) -> Int {
        guard let register = try? openRegister(disk) else { return 1 }
        for next in [2, 3] {
            guard (try? register.store(value(next))) != nil else { return next - 1 }
        }
        return 3
    }

    private enum Found: Equatable { case value(Int), refused }

    private static func found(_ disk: CrashingDisk) throws -> Found {
        do throws(StorageError) {
            let register = try openRegister(disk)
            let seen = register.value.map { Int($0[0]) } ?? 0
            #expect(register.value == value(seen))
            return .value(seen)
        } catch {
            guard case .corrupt = error else { throw error }
            return .refused
        }
    }

    private static func steps() throws -> Range<Int> {
        let disk = try start()
        _ = storeTwo(disk)
        return 0..<disk.steps
    }

    @Test("A register survives one lost write")
    func registerSurvivesLostWrite() throws {
        for step in try Self.steps() {
            let disk = try Self.start()
            disk.silentFault = .lost(step: step)
            let acknowledged = Self.storeTwo(disk)
            #expect(acknowledged == 3)
            #expect(try Self.found(disk.afterPowerCut(.none)) == .value(3), "step \(step)")
        }
    }

    @Test("A write at the wrong offset is repaired or detected")
    func wrongOffsetWriteIsRepairedOrDetected() throws {
        var refused = 0
        let distances = [-8192, -4096, -1024, -512, -1, 1, 512, 1024, 4096, 8192]
        for step in try Self.steps() {
            for distance in distances {
                let disk = try Self.start()
                disk.silentFault = .misplaced(step: step, by: distance)
                _ = Self.storeTwo(disk)
                let found = try Self.found(disk.afterPowerCut(.none))
                #expect([.value(3), .refused].contains(found), "step \(step) by \(distance)")
                if found == .refused { refused += 1 }
            }
        }
        // Rejections are rare, because one slot stays intact unless both are hit.
        let tries = try Self.steps().count * distances.count
        print("\(refused) of \(tries) refused")
        #expect(refused < tries / 4)
    }

    @Test("A write to the wrong file is repaired or detected")
    func wrongFileWriteIsRepairedOrDetected() throws {
        for step in try Self.steps() {
            let disk = try Self.start()
            disk.silentFault = .elsewhere(step: step, path: "/s/ledger")
            #expect(Self.storeTwo(disk) == 3)
            let after = disk.afterPowerCut(.none)
            #expect(try Self.found(after) == .value(3), "step \(step)")
            // The ledger loses the overwritten records, and does not accept the stray bytes as a
            // record.
            try Self.expectOwnRecordsOrRefusal(in: after.afterKill())
        }
        // A ledger record is written to the register.
        let disk = try Self.start()
        let directory = try StateDirectory(location, fileSystem: disk)
        let ledger = try LedgerFile.open(name: "ledger", kind: kind, in: directory).file
        disk.silentFault = .elsewhere(step: disk.steps, path: "/s/register")
        try ledger.append([value(9)])
        #expect(try Self.found(disk.afterPowerCut(.none)) == .value(1))
    }

    /// Wherever the corruption starts, the result is the acknowledged value or an error, and the
    /// next start is unaffected.
    @Test("A read that returns corrupt bytes is detected")
    func detectsCorruptRead() throws {
        for first in stride(from: 0, to: 8192, by: 7) {
            let disk = try Self.start()
            // The register's first read is of its slots.
            disk.misreadsFrom = first
            let found = try Self.found(disk)
            #expect([.value(1), .refused].contains(found), "byte \(first)")
            #expect(try Self.found(disk.afterPowerCut(.none)) == .value(1), "byte \(first)")
        }
        let whole = try #require(try Self.start().bytes(of: "/s/ledger"))
        for first in 0..<whole.count {
            let disk = try Self.start()
            disk.misreadsFrom = first
            try Self.expectOwnRecordsOrRefusal(in: disk)
        }
    }

    /// Expects an unchanged prefix of the ledger's records, or a corruption error.
    private static func expectOwnRecordsOrRefusal(in disk: CrashingDisk) throws {
        let directory = try StateDirectory(location, fileSystem: disk)
        do throws(StorageError) {
            let records = try LedgerFile.open(name: "ledger", kind: kind, in: directory)
                .recovery.records
            #expect(records == Array([value(7), value(8)].prefix(records.count)))
        } catch {
            guard case .corrupt = error else { throw error }
        }
    }
}
