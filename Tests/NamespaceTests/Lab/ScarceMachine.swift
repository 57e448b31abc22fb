import Foundation
import Glibc
import Testing

/// Limits the memory of processes, each in its own cgroup (cgroups(7)).
struct MemoryCgroup {
    private let parent: String
    private let file: String
    private let limit: Int

    /// - Throws: ``LabFailure`` if the memory controller is unavailable.
    init(name: String, bytes: Int) throws {
        let hasOwnTree = access("/sys/fs/cgroup/memory/memory.limit_in_bytes", W_OK) == 0
        parent = "/sys/fs/cgroup/\(hasOwnTree ? "memory/" : "")\(name)"
        file = hasOwnTree ? "memory.limit_in_bytes" : "memory.max"
        limit = bytes
        guard mkdir(parent, 0o755) == 0 else { throw LabFailure("cannot make \(parent)") }
        if !hasOwnTree {
            try "+memory".write(
                toFile: "\(parent)/cgroup.subtree_control", atomically: false, encoding: .utf8)
        }
    }

    /// Limits a process that has just been started.
    func limit(_ process: LabProcess) throws {
        let group = "\(parent)/\(process.identifier)"
        guard mkdir(group, 0o755) == 0 else { throw LabFailure("cannot make \(group)") }
        for (file, value) in [(file, limit), ("cgroup.procs", Int(process.identifier))] {
            try "\(value)".write(toFile: "\(group)/\(file)", atomically: false, encoding: .utf8)
        }
    }

    /// Removes the cgroups. This succeeds only once their processes have exited.
    func remove() {
        for name in (try? FileManager.default.contentsOfDirectory(atPath: parent)) ?? [] {
            rmdir("\(parent)/\(name)")
        }
        rmdir(parent)
    }
}

extension MeshMachine {
    /// Starts the node with 256 descriptors, the memory limit of `group`, and an 8 MB state disk.
    func startResourceLimited(_ options: [String], _ group: MemoryCgroup) throws -> LabProcess {
        let begin = "\(directory)/begin-\(name)"
        let script = """
            until [ -e \(begin) ]; do sleep 0.05; done
            ulimit -n 256
            mkdir \(state) && mount -t tmpfs -o size=8m,mode=700 none \(state) && exec "$@"
            """
        let process = try host.start(
            ["unshare", "-m", "sh", "-c", script, "sh"] + (try upCommand) + options)
        try group.limit(process)
        _ = try host.lab.file("begin-\(name)", "")
        return process
    }

    /// Fills the disk that ``startResourceLimited(_:_:)`` created.
    func fillStateDisk(of process: LabProcess) throws {
        let path = "/proc/\(process.identifier)/root\(state)/filler"
        let descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw LabFailure("cannot write \(path)") }
        defer { close(descriptor) }
        let block = [UInt8](repeating: 0, count: 4_096)
        while write(descriptor, block, block.count) > 0 {}
        #expect(errno == ENOSPC)
    }
}
