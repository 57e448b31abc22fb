import Cryptography
import Dispatch
import Glibc
import MeshBase
import Storage
import Testing

@Suite("State directory location and permissions")
struct StateDirectoryTests {
    private func find(_ disk: CrashingDisk, chosen: String? = nil) throws -> StateLocation {
        try StateLocation.find(chosen: chosen, userState: "/u/.local/state/", fileSystem: disk)
    }

    @Test("A non-root user gets a directory under the user's state directory")
    func nonRootUsesUserStateDirectory() throws {
        let disk = CrashingDisk()
        disk.effectiveUser = 1000
        let own = StateLocation(path: "/u/.local/state/edgevpn")
        #expect(try find(disk) == own)
        #expect(try find(disk, chosen: "/data") == StateLocation(path: "/data"))
        disk.addDirectory("/var/lib/edgevpn", owner: 0)
        #expect(try find(disk) == own)
        // As a service manager creates it for this user's service.
        disk.addDirectory("/var/lib/edgevpn", owner: 1000)
        #expect(try find(disk) == StateLocation(path: "/var/lib/edgevpn"))
    }

    @Test("The precedence is the chosen path, a marker, a /usr/local mount, then the default")
    func stateDirectoryPrecedence() throws {
        let plain = CrashingDisk()
        plain.addDirectory("/usr")
        plain.addDirectory("/usr/local")
        #expect(try find(plain) == StateLocation(path: "/var/lib/edgevpn"))
        #expect(try find(plain, chosen: "/data/mesh/") == StateLocation(path: "/data/mesh"))

        let mounted = CrashingDisk()
        mounted.addDirectory("/usr")
        mounted.addDirectory("/usr/local", device: 2)
        #expect(try find(mounted) == StateLocation(path: "/usr/local/.edgevpn"))

        for marker in StateLocation.markers {
            let enrolled = CrashingDisk()
            enrolled.plant(marker, [])
            let expected = StateLocation(path: "/usr/local/.edgevpn", marker: marker)
            #expect(try find(enrolled) == expected)
            enrolled.plant(marker, Array("/data/edgevpn/\nmore\n".utf8))
            #expect(try find(enrolled) == StateLocation(path: "/data/edgevpn", marker: marker))
            #expect(try find(enrolled, chosen: "/elsewhere") == StateLocation(path: "/elsewhere"))
            let guarded = StateLocation(path: "/data/edgevpn", marker: marker)
            #expect(try find(enrolled, chosen: "/data/edgevpn") == guarded)
        }
    }

    @Test("A missing directory that a marker refers to is never created")
    func markerTargetIsNeverCreated() throws {
        let disk = CrashingDisk()
        disk.plant("/etc/edgevpn/enrolled", [])
        let location = try find(disk)
        let missing = StorageError.notMountedYet(
            path: "/usr/local/.edgevpn", marker: "/etc/edgevpn/enrolled")
        for _ in 0..<3 {
            #expect(throws: missing) { try StateDirectory(location, fileSystem: disk) }
        }
        #expect(disk.steps == 0, "waiting changes nothing on the disk")
        disk.addDirectory("/usr/local/.edgevpn", mode: 0o700)
        _ = try StateDirectory(location, fileSystem: disk)
    }

    /// systemd, Docker and Kubernetes create the directory like this.
    @Test(
        "A directory readable by others is restricted if it is empty or holds an identity",
        arguments: [0o701, 0o710, 0o750, 0o755] as [UInt32])
    func restrictsOwnReadableDirectory(mode: UInt32) throws {
        for name in [nil, "lost+found", "identity"] {
            let disk = CrashingDisk()
            disk.addDirectory("/s", mode: mode)
            if let name { disk.plant("/s/" + name, []) }
            _ = try StateDirectory(StateLocation(path: "/s"), fileSystem: disk)
            #expect(try disk.status(of: "/s")?.mode == 0o700)
        }
    }

    @Test("A directory with unrelated files, unsafe permissions or another owner is rejected")
    func rejectsUnsafeDirectory() throws {
        for (mode, name) in [(0o755, "passwd"), (0o720, "lost+found"), (0o777, "identity")] {
            let mode = UInt32(mode)
            let disk = CrashingDisk()
            disk.addDirectory("/s", mode: mode)
            disk.plant("/s/" + name, [])
            let refusal = StorageError.tooPermissive(path: "/s", mode: mode, wanted: 0o700)
            #expect(throws: refusal) {
                try StateDirectory(StateLocation(path: "/s"), fileSystem: disk)
            }
            #expect(refusal.fix == "run `chmod 0700 /s`")
            #expect(disk.steps == 0)
        }
        let foreign = CrashingDisk()
        foreign.addDirectory("/s", mode: 0o700, owner: 1000)
        #expect(throws: StorageError.foreignOwner(path: "/s", owner: 1000, expected: 0)) {
            try StateDirectory(StateLocation(path: "/s"), fileSystem: foreign)
        }
        let file = CrashingDisk()
        file.plant("/f", [])
        #expect(throws: StorageError.notADirectory(path: "/f")) {
            try StateDirectory(StateLocation(path: "/f"), fileSystem: file)
        }
    }

    @Test("A directory on an in-memory file system is not durable")
    func memoryIsNotDurable() throws {
        let disk = CrashingDisk()
        disk.durable = false
        let directory = try StateDirectory(StateLocation(path: "/s"), fileSystem: disk)
        #expect(!directory.isDurable)
        let system = LinuxFileSystem()
        #expect(try !system.isDurable(at: "/dev/shm"))
    }

    @Test("Temporary files from an interrupted write are removed")
    func removesLeftoverTemporaryFiles() throws {
        let disk = CrashingDisk()
        disk.plant("/s/peers.tmp", [1, 2, 3])
        disk.plant("/s/peers", [4])
        _ = try StateDirectory(StateLocation(path: "/s"), fileSystem: disk)
        #expect(disk.bytes(of: "/s/peers.tmp") == nil)
        #expect(disk.bytes(of: "/s/peers") == [4])
    }
}

@Suite("Linux file system")
struct LinuxFileSystemTests {
    @Test("A dangling symbolic link in the path is reported as such", arguments: ["", "/state"])
    func danglingLink(suffix: String) throws {
        try inTemporaryDirectory { root in
            let link = "\(root)/link"
            try #require(symlink("\(root)/missing", link) == 0)
            defer { unlink(link) }
            #expect(throws: StorageError.danglingLink(path: link)) {
                try StateDirectory(
                    StateLocation(path: link + suffix), fileSystem: LinuxFileSystem())
            }
        }
    }

    /// A new directory under /tmp, removed with everything in it when `body` returns.
    private func inTemporaryDirectory(_ body: (String) throws -> Void) throws {
        var template = Array("/tmp/edgevpn-storage-XXXXXX".utf8CString)
        let made = template.withUnsafeMutableBufferPointer { buffer in
            buffer.baseAddress.flatMap { mkdtemp($0) } != nil
        }
        try #require(made)
        let path = String(decoding: template.dropLast().map { UInt8($0) }, as: UTF8.self)
        defer { removeAll(path) }
        try body(path)
    }

    private func removeAll(_ path: String) {
        let system = LinuxFileSystem()
        for name in (try? system.names(in: path)) ?? [] {
            let inner = "\(path)/\(name)"
            if (try? system.status(of: inner))?.kind == .directory {
                removeAll(inner)
            } else {
                try? system.remove(inner)
            }
        }
        rmdir(path)
    }

    /// Files in /proc report a size of zero, and this one is larger than a page.
    @Test("A file that reports no size is read up to the requested count")
    func readsFileWithoutReportedSize() throws {
        let system = LinuxFileSystem()
        let path = "/proc/kallsyms"
        let handle = try system.open(path, .read)
        defer { system.close(handle) }
        #expect(try system.size(of: handle) == 0)
        let some = try system.read(handle, at: 0, count: 100_000)
        #expect(some.count == 100_000)
        #expect(try system.read(handle, at: 0, count: 5_000) == Array(some[..<5_000]))
    }

    /// Measured by the kernel (proc_pid_io(5)).
    @Test("A small value in a large register dirties few pages")
    func smallVoteInALargeRegisterDirtiesFewPages() throws {
        func written() throws -> Int {
            let system = LinuxFileSystem()
            let handle = try system.open("/proc/thread-self/io", .read)
            defer { system.close(handle) }
            let text = String(decoding: try system.read(handle, at: 0, count: 999), as: UTF8.self)
            let line = text.split(separator: "\n").first { $0.hasPrefix("write_bytes:") }
            return try #require(line?.split(separator: " ").last.flatMap { Int($0) })
        }
        try inTemporaryDirectory { root in
            let register = try RegisterFile(
                name: "register", kind: FileKind(tag: "Test", version: 1), slotSize: 65_536,
                in: try StateDirectory(StateLocation(path: root + "/state")))
            let before = try written()
            for number: UInt8 in 1...10 { try register.store([number]) }
            let bytes = try written() - before
            #expect(bytes <= 10 * 8 * Int(getpagesize()))
        }
    }

    @Test("Opening a locked directory fails with the holder's PID")
    func lockedDirectoryReportsHolderPID() throws {
        try inTemporaryDirectory { root in
            let location = StateLocation(path: "\(root)/a/b/state")
            var first: StateDirectory? = try StateDirectory(location)
            let refusal = StorageError.locked(path: location.path, holder: Int(getpid()))
            #expect(throws: refusal) { try StateDirectory(location) }
            #expect(refusal.description.contains("is in use by process \(getpid())"))
            #expect(first != nil)
            first = nil
            _ = try StateDirectory(location)
        }
    }

    @Test("An opener that waits gets the lock that another holder releases")
    func waitingOpenerGetsLock() throws {
        try inTemporaryDirectory { root in
            let location = StateLocation(path: "\(root)/state")
            _ = try StateDirectory(location)
            let files = LinuxFileSystem()
            let holder = try files.open("\(location.path)/lock", .readWriteCreating)
            try #require(try files.tryLock(holder))
            #expect(throws: StorageError.locked(path: location.path, holder: Int(getpid()))) {
                try StateDirectory(location, lockWait: .milliseconds(20))
            }
            DispatchQueue(label: "holder").asyncAfter(deadline: .now() + 0.1) {
                files.close(holder)
            }
            _ = try StateDirectory(location, lockWait: .seconds(120))
        }
    }

    @Test("Closing a file releases its lock while a copy of the descriptor is open")
    func closeReleasesSharedLock() throws {
        try inTemporaryDirectory { root in
            let files = LinuxFileSystem()
            let first = try files.open("\(root)/lock", .readWriteCreating)
            let second = try files.open("\(root)/lock", .readWriteCreating)
            let copy = FileHandle(rawValue: dup(first.rawValue))
            defer { [second, copy].forEach(files.close) }
            #expect(try files.tryLock(first))
            files.close(first)
            #expect(try files.tryLock(second))
        }
    }

    @Test("A directory that fails to open closes its lock exactly once")
    func failedOpenClosesLockOnce() throws {
        let location = StateLocation(path: "/s")
        let healthy = CrashingDisk()
        _ = try StateDirectory(location, fileSystem: healthy)
        let failing = CrashingDisk()
        // The last step syncs the directory, after the lock is taken.
        failing.failAt = healthy.steps - 1
        #expect(throws: StorageError.self) { try StateDirectory(location, fileSystem: failing) }
        #expect(failing.closed.count == 1)
    }

    @Test("The state directory and its files are accessible only to their owner")
    func statePermissionsAreOwnerOnly() throws {
        try inTemporaryDirectory { root in
            let location = StateLocation(path: "\(root)/state")
            let directory = try StateDirectory(location)
            let secrets = IdentitySecrets(
                signingSeed: SecretBytes(.zero), tunnelSecret: SecretBytes(.zero))
            try IdentityFile.create(secrets, in: directory)
            let kind = FileKind(tag: "Test", version: 1)
            let ledger = try LedgerFile.open(name: "ledger", kind: kind, in: directory).file
            try ledger.append([[1, 2, 3]])
            let register = try RegisterFile(name: "register", kind: kind, in: directory)
            try register.store([4, 5])

            let system = LinuxFileSystem()
            #expect(try system.status(of: location.path)?.mode == 0o700)
            let names = try system.names(in: location.path)
            #expect(names == ["identity", "identity.copy", "ledger", "lock", "register"])
            for name in names {
                #expect(try system.status(of: directory.path(of: name))?.mode == 0o600, "\(name)")
            }
            let found = try IdentityFile.load(in: directory)
            #expect(found?.signingSeed.exposedCopy() == Bytes32.zero.bytes)
            #expect(try RegisterFile(name: "register", kind: kind, in: directory).value == [4, 5])
            let recovery = try LedgerFile.open(name: "ledger", kind: kind, in: directory).recovery
            #expect(recovery.records == [[1, 2, 3]])

            chmod(directory.path(of: "identity"), 0o640)
            let refusal = StorageError.tooPermissive(
                path: directory.path(of: "identity"), mode: 0o640, wanted: 0o600)
            #expect(throws: refusal) { try IdentityFile.load(in: directory) }
        }
    }

    @Test("Opening a file does not follow a symbolic link")
    func symbolicLinkIsNotFollowed() throws {
        try inTemporaryDirectory { root in
            let target = "\(root)/target"
            try #require(symlink(target, "\(root)/peers") == 0)
            let system = LinuxFileSystem()
            let error = #expect(throws: FileSystemError.self) {
                try system.open("\(root)/peers", .replacing)
            }
            #expect(error?.code == ELOOP)
            #expect(error?.description.contains("\(root)/peers") == true)
            #expect(try system.status(of: target) == nil)
        }
    }
}
