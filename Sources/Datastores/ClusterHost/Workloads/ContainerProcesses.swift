import CProcess
import Glibc
import LinuxIO

/// The processes of the pods that one containerd started on this machine.
///
/// Each pod has a shim, which outlives containerd. The shim is a subreaper, so every process of the
/// pod is its descendant.
struct ContainerProcesses {
    /// The `-address` argument of containerd's shims.
    let socket: String

    /// The containerd namespace of pods. Docker may use the same containerd, with another namespace.
    private static let namespace = "k8s.io"
    /// Seconds between SIGTERM and SIGKILL, and then until SIGKILL must have worked.
    private static let gracePeriod = 10

    private struct Process {
        let id: pid_t
        let parent: pid_t
        /// Distinguishes the process from a later one with the same ID.
        let startTime: UInt64

        func send(_ signal: Int32) {
            if cprocess_start_time(id) == startTime { kill(id, signal) }
        }
    }

    /// Returns the pods' own network namespaces, in the form `net:[4026532000]`.
    func networkNamespaces() -> Set<String> {
        let all = Self.processes()
        let used = descendants(of: shims(among: all), among: all).compactMap {
            SystemFile.linkTarget("/proc/\($0.id)/ns/net")
        }
        return Set(used).filter { $0 != SystemFile.linkTarget("/proc/self/ns/net") }
    }

    /// Stops the containers, and then their shims.
    ///
    /// - Returns: a message if any process still runs.
    func terminate() -> [String] {
        let all = Self.processes()
        let shims = shims(among: all)
        guard !shims.isEmpty else { return [] }
        for process in all where shims.contains(where: { $0.id == process.parent }) {
            process.send(SIGTERM)
        }
        _ = wait(forDescendantsOf: shims, sending: 0)
        let survivors = wait(forDescendantsOf: shims, sending: SIGKILL)
        for shim in shims { shim.send(SIGKILL) }
        guard let survivor = survivors.first else { return [] }
        return ["process \(survivor.id) of a pod did not exit after SIGKILL; reboot this machine"]
    }

    /// - Returns: the processes that still run after the grace period.
    private func wait(forDescendantsOf shims: [Process], sending signal: Int32) -> [Process] {
        let deadline = cprocess_boot_time() + UInt64(Self.gracePeriod) * 1_000_000_000
        while true {
            let running = descendants(of: shims, among: Self.processes())
            if running.isEmpty || cprocess_boot_time() > deadline { return running }
            for process in running { process.send(signal) }
            usleep(200_000)
        }
    }

    /// The same socket path in another mount namespace belongs to another containerd, such as that
    /// of a cluster inside a container.
    private func shims(among all: [Process]) -> [Process] {
        guard let own = SystemFile.linkTarget("/proc/self/ns/mnt") else { return [] }
        return all.filter { process in
            // Reading the arguments of an arbitrary process can block, so check the name first.
            guard (try? readText("/proc/\(process.id)/comm"))?.hasPrefix("containerd-shim") == true,
                SystemFile.linkTarget("/proc/\(process.id)/ns/mnt") == own,
                let line = try? readText("/proc/\(process.id)/cmdline")
            else { return false }
            let words = line.split(separator: "\0").map(String.init)
            let options = Array(zip(words, words.dropFirst()))
            return options.contains { $0 == ("-address", socket) }
                && options.contains { $0 == ("-namespace", Self.namespace) }
        }
    }

    private func descendants(of roots: [Process], among all: [Process]) -> [Process] {
        var children = Dictionary(grouping: all, by: \.parent)
        var found: [Process] = []
        var pending = roots.filter { cprocess_start_time($0.id) == $0.startTime }
        while let next = pending.popLast() {
            let direct = children.removeValue(forKey: next.id) ?? []
            found += direct
            pending += direct
        }
        return found
    }

    /// Returns all processes except zombies.
    private static func processes() -> [Process] {
        directoryEntries("/proc").compactMap { name in
            guard let id = pid_t(name), let status = try? readFile("/proc/\(id)/stat", limit: 2048),
                let nameEnd = status.lastIndex(of: UInt8(ascii: ")"))
            else { return nil }
            let fields = String(decoding: status[nameEnd...], as: UTF8.self).split(separator: " ")
            let startTime = cprocess_start_time(id)
            guard startTime != 0, let parent = fields.dropFirst(2).first.flatMap({ pid_t($0) })
            else { return nil }
            return Process(id: id, parent: parent, startTime: startTime)
        }
    }
}
