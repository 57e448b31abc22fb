import Foundation
import Glibc
import Synchronization
import Testing

/// Numbers this process's labs, and removes those of dead processes before the first.
enum LabNumbers {
    private static let counter = Atomic<Int>(0)
    private static let sweep: Void = Lab.removeStale()

    static func next() -> Int {
        _ = sweep
        return counter.add(1, ordering: .relaxed).newValue
    }
}

extension Lab {
    /// Kills the processes in the lab's namespaces and removes the namespaces.
    func remove() async {
        Lab.removeNamespaces { Lab.owner(of: $0)?.lab == Lab.owner(of: path)?.lab }
        Lab.removeDirectory(directory)
    }

    private var path: String { String(directory.dropFirst("/tmp/".count)) }

    /// The start of the names of a process's labs.
    static func prefix(of process: Int32) throws -> String {
        "evlab-\(process)-\(try #require(startTime(of: process)))"
    }

    /// Starts the cleanup in its own session, so that a signal to the tests does not end it too.
    @discardableResult
    static func removeLabs(afterExitOf process: Int32, loggingIn directory: String) throws
        -> LabProcess
    {
        let script = checkout.appending(path: "Tests/NamespaceTests/Lab/remove-labs.sh").path
        return try LabProcess.start(
            ["setsid", script, "\(process)", prefix(of: process)], in: directory)
    }

    /// Removes the labs of processes that no longer run.
    static func removeStale() {
        let isStale = { (name: String) in
            guard let owner = owner(of: name) else { return false }
            return startTime(of: owner.process) != owner.start
        }
        removeNamespaces(where: isStale)
        for name in names(in: "/tmp") where isStale(name) { removeDirectory("/tmp/\(name)") }
        for name in names(in: wireguardDirectory) where isStaleSocket(name) {
            unlink("\(wireguardDirectory)/\(name)")
        }
    }

    /// The directory of wireguard-go's control sockets, which is shared by all namespaces.
    static let wireguardDirectory = "/var/run/wireguard"

    /// Reads the interface name that ``unique(_:)`` made: `evlPIDxNUMBER.sock`.
    private static func isStaleSocket(_ name: String) -> Bool {
        guard name.hasPrefix("ev"), name.hasSuffix(".sock") else { return false }
        let parts = name.dropFirst(3).dropLast(5).split(separator: "x")
        guard parts.count == 2, let process = Int32(parts[0]), Int(parts[1]) != nil else {
            return false
        }
        return startTime(of: process) == nil
    }

    private struct Owner {
        var process: Int32
        var start: UInt64
        /// The name up to and including the lab's number.
        var lab: String
    }

    /// Reads `evlab-PID-START-NUMBER...`.
    private static func owner(of name: String) -> Owner? {
        let parts = name.split(separator: "-")
        guard parts.count >= 4, parts[0] == "evlab", let process = Int32(parts[1]),
            let start = UInt64(parts[2]), Int(parts[3]) != nil
        else { return nil }
        return Owner(
            process: process, start: start, lab: parts[..<4].joined(separator: "-"))
    }

    /// Returns the process's start time in clock ticks since boot, or `nil` if it does not exist.
    /// Together with the PID, it identifies a process uniquely.
    static func startTime(of process: Int32) -> UInt64? {
        guard let stat = contents(of: "/proc/\(process)/stat") else { return nil }
        // The name in parentheses can contain anything. The start time is the 20th field after it.
        let fields = stat.split(separator: ")").last?.split(separator: " ") ?? []
        return fields.count > 19 ? UInt64(fields[19]) : nil
    }

    private static func removeNamespaces(where isOurs: (String) -> Bool) {
        let paths = names(in: namespaceDirectory).filter(isOurs).map {
            "\(namespaceDirectory)/\($0)"
        }
        killProcesses(in: paths)
        for path in paths {
            // This removes the name. The namespace and its interfaces last until its last process
            // exits.
            umount2(path, 2)
            unlink(path)
        }
    }

    /// Kills the processes of namespaces, including children that they start in the meantime.
    static func killProcesses(in paths: [String]) {
        var killed: Set<Int32> = []
        while true {
            let remaining = processes(in: paths).filter { !killed.contains($0) }
            if remaining.isEmpty { return }
            for process in remaining.sorted() { kill(process, SIGKILL) }
            killed.formUnion(remaining)
        }
    }

    /// The processes whose network namespace is mounted at one of `paths`.
    static func processes(in paths: [String]) -> [Int32] {
        func identity(_ path: String) -> [UInt]? {
            var status = stat()
            return stat(path, &status) == 0 ? [status.st_dev, status.st_ino] : nil
        }
        let wanted = Set(paths.compactMap(identity))
        return names(in: "/proc").compactMap { Int32($0) }.filter {
            identity("/proc/\($0)/ns/net").map(wanted.contains) == true
        }
    }

    /// Removes a directory recursively, without following symbolic links.
    private static func removeDirectory(_ path: String) {
        for name in names(in: path) where unlink("\(path)/\(name)") != 0 {
            removeDirectory("\(path)/\(name)")
        }
        rmdir(path)
    }

    private static func names(in path: String) -> [String] {
        guard let stream = opendir(path) else { return [] }
        defer { closedir(stream) }
        var names: [String] = []
        while let entry = readdir(stream) {
            let offset = MemoryLayout<dirent>.offset(of: \.d_name) ?? 0
            let raw = UnsafeRawPointer(entry).advanced(by: offset)
            names.append(String(cString: raw.assumingMemoryBound(to: CChar.self)))
        }
        return names.filter { $0 != "." && $0 != ".." }.sorted()
    }

    static func contents(of path: String) -> String? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var text: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while case let count = read(descriptor, &buffer, buffer.count), count > 0 {
            text += buffer[..<count]
        }
        return String(decoding: text, as: UTF8.self)
    }
}
