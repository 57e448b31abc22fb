import Foundation
import Prerequisites
import Testing

/// Runs a daemon as an unprivileged user. If that user cannot inspect the process, the kernel will
/// not dump its core either.
@Suite("Core dumps", .needsLab)
struct CoreFileTests {
    @Test("An unprivileged daemon is not dumpable")
    func unprivilegedDaemonIsNotDumpable() async throws {
        try await withLab { lab in
            let host = try await lab.host("a")
            // The user can access only the binary and its own files.
            #expect(chmod(lab.directory, 0o711) == 0)
            let program = "\(lab.directory)/program"
            // Copy in a child process. Other tests' children could inherit our open file (ETXTBSY).
            try await host.run(["install", "-m", "755", try Lab.binary(), program])
            let own = "\(lab.directory)/own"
            try FileManager.default.createDirectory(
                atPath: own, withIntermediateDirectories: false)
            let token = try await host.run([program, "token", "new", "--nodes", "1"])
            let line = try #require(token.split(separator: "\n").first { $0.hasPrefix("evpn1") })
            try String(line).write(toFile: "\(own)/token", atomically: true, encoding: .utf8)
            try await host.run(["chown", "-R", "65534", own])

            let daemon = try host.start([
                "setpriv", "--reuid", "65534", "--clear-groups", program, "up", "--token-file",
                "\(own)/token", "--state-dir", "\(own)/state", "--interface", "none", "--dns",
                "off", "--dht", "off", "--no-mdns", "--api", "unix:\(own)/api",
            ])
            try await eventually("the node answers\n\(daemon.output)") {
                FileManager.default.fileExists(atPath: "\(own)/api")
            }
            // proc(5): root owns the /proc files of a process that is not dumpable.
            for file in ["maps", "environ"] {
                let attributes = try FileManager.default.attributesOfItem(
                    atPath: "/proc/\(daemon.identifier)/\(file)")
                #expect(attributes[.ownerAccountID] as? Int == 0, "\(file)")
            }
            let peeked = try await host.attempt([
                "setpriv", "--reuid", "65534", "--clear-groups", "cat",
                "/proc/\(daemon.identifier)/environ",
            ])
            #expect(peeked.status != 0)
        }
    }

    /// Kills a daemon with SIGABRT while its core size is unlimited.
    @Test("A crashing daemon leaves no core dump")
    func crashLeavesNoCoreDump() async throws {
        try await withLab { lab in
            let host = try await lab.host("a")
            let program = try Lab.binary()
            let token = try await host.run([program, "token", "new", "--nodes", "1"])
            let line = try #require(token.split(separator: "\n").first { $0.hasPrefix("evpn1") })
            let file = try lab.file("token", String(line))
            let state = "\(lab.directory)/state"
            defer { try? FileManager.default.removeItem(atPath: state) }
            let allowed = [
                "sh", "-c", "cd \(lab.directory) && ulimit -c unlimited && exec \"$@\"", "-",
            ]
            let command =
                allowed + [
                    program, "up", "--token-file", file, "--state-dir", state, "--interface",
                    "none", "--dns", "off", "--dht", "off", "--no-mdns", "--api",
                    "unix:\(lab.directory)/api",
                ]
            let daemon = try host.start(command)
            // The socket exists before the crash record does.
            try await daemon.waitForOutput("notice: starting")
            // Positive control: another process does dump core.
            let other = try host.start(allowed + ["sleep", "60"])
            try await eventually("it sleeps") {
                ProcessMemory.program(of: other.identifier)?.hasSuffix("/sleep") ?? false
            }
            for process in [daemon, other] {
                process.send(SIGABRT)
                #expect(try await process.end(within: waitLimit) == 128 + SIGABRT)
            }
            #expect(other.dumpedCore && !daemon.dumpedCore)
            // Swift's backtracer would print registers and memory.
            let crash = daemon.output.split(separator: "\n").drop { !$0.contains("rashed") }
            #expect(crash.first?.contains("the node crashed: SIGABRT") == true)
            #expect(!daemon.output.contains("Registers"), "\(daemon.output)")
            let next = try host.start(command)
            try await next.waitForOutput("the previous run crashed")
        }
    }
}
