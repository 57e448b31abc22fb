import Glibc

/// The disk, the descriptors and the threads of the daemon, as the kernel shows them.
extension Daemon {
    func fillDisk() {
        let filler = open("\(disk)/filler", O_WRONLY | O_CREAT | O_APPEND, 0o600)
        let block = [UInt8](repeating: 0, count: 65_536)
        while write(filler, block, block.count) > 0 {}
        close(filler)
    }

    func freeDisk() { unlink("\(disk)/filler") }

    /// The number of times the ledger file was rewritten, from the generation in its header.
    var ledgerRewrites: Int {
        contents(of: "\(disk)/ledger", limit: 16).suffix(8).reduce(0) { $0 << 8 | Int($1) }
    }

    func ledgerFileHolds(_ entry: [UInt8]) -> Bool {
        let file = contents(of: "\(disk)/ledger", limit: 1 << 20)
        return file.withUnsafeBytes { file in
            guard let start = file.baseAddress, file.count >= entry.count else { return false }
            return (0...file.count - entry.count).reversed().contains {
                memcmp(start + $0, entry, entry.count) == 0
            }
        }
    }

    /// UDP datagrams sent in this network namespace (OutDatagrams of RFC 4113).
    var sentDatagrams: Int {
        let text = String(decoding: contents(of: "/proc/net/snmp", limit: 8_192), as: UTF8.self)
        guard let line = text.split(separator: "\n").last(where: { $0.hasPrefix("Udp:") }),
            let count = Int(line.split(separator: " ")[4])
        else { preconditionFailure("the kernel counts no datagrams") }
        return count
    }

    /// Exhausts the process's file descriptors and connects, so that the listener cannot accept.
    ///
    /// - Returns: whether all of the daemon's threads still go to sleep within 10 s.
    func idlesWithoutDescriptors(at listener: Listener) -> Bool {
        let states = otherThreads.map { open("/proc/self/task/\($0)/stat", O_RDONLY) }
        let client = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue), 0)
        var taken = [client]
        defer { for descriptor in taken + states { close(descriptor) } }
        // Wait for earlier connections to close, since they would free descriptors.
        guard allSleep(states) else { return false }
        while case let descriptor = dup(STDERR_FILENO), descriptor >= 0 { taken.append(descriptor) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = listener.rawValue.bigEndian
        address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
        var target = unsafeBitCast(address, to: sockaddr.self)
        _ = connect(client, &target, socklen_t(MemoryLayout<sockaddr>.size))
        return allSleep(states)
    }

    private var otherThreads: [Int32] {
        guard let directory = opendir("/proc/self/task") else { preconditionFailure("no /proc") }
        defer { closedir(directory) }
        var threads: [Int32] = []
        while let entry = readdir(directory) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) { Array($0.prefix { $0 != 0 }) }
            if let thread = Int32(String(decoding: name, as: UTF8.self)), thread != getpid() {
                threads.append(thread)
            }
        }
        return threads
    }

    private func allSleep(_ states: [Int32]) -> Bool {
        (0..<10_000).contains { _ in
            usleep(1_000)
            return !states.contains {
                String(decoding: contents(of: $0, limit: 64), as: UTF8.self).contains(") R ")
            }
        }
    }

    private func contents(of path: String, limit: Int) -> [UInt8] {
        let file = open(path, O_RDONLY)
        defer { close(file) }
        return contents(of: file, limit: limit)
    }

    private func contents(of file: Int32, limit: Int) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: limit) {
            $1 = max(pread(file, $0.baseAddress, limit, 0), 0)
        }
    }
}
