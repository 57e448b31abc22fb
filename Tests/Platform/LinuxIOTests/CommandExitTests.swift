import Glibc
import LinuxIO
import Synchronization
import Testing

/// A command is finished when it exits, even if its descendants keep its output pipes open.
@Suite("Command exit") struct CommandExitTests {
    private func run(_ script: String, timeout: Duration = .seconds(20)) throws -> CommandOutput {
        try ChildCommand.capture(["/bin/sh", "-c", script], limit: 1 << 20, timeout: timeout)
    }

    @Test(
        "An exit is reported while an idle or writing grandchild holds the output open",
        arguments: [
            "sleep 30", "while sleep 0.05; do echo more || exit; done",
        ])
    func grandchild(_ rest: String) throws {
        let outcome = try run("(\(rest)) & echo $!; exit 3")
        #expect(outcome.status == 3)
        #expect(!outcome.timedOut)
        let process = outcome.output.split(separator: "\n").first.flatMap { pid_t($0) }
        #expect(process != nil, "\(outcome.output)")
        if let process { kill(process, SIGKILL) }
    }

    @Test("A binary that another process briefly holds open for writing still starts")
    func busyBinary() throws {
        let path = try run(
            """
            file=$(mktemp) && cp /bin/sh "$file" && chmod 700 "$file" && exec 3>>"$file"
            sleep 0.5 &
            printf %s "$file"
            """
        ).output
        defer { unlink(path) }
        #expect(
            try ChildCommand.capture([path, "-c", "exit 3"], limit: 1, timeout: .seconds(20)).status
                == 3)
    }

    @Test("A command's long output is captured completely")
    func longOutput() throws {
        let outcome = try run("head -c 900000 /dev/zero | tr '\\0' x; echo end")
        #expect(outcome.output.utf8.count == 900_004)
        #expect(outcome.output.hasSuffix("xend\n"))
    }

    @Test("A command that closed its outputs is still killed on timeout")
    func closedOutputs() throws {
        let outcome = try run("exec >&- 2>&-; exec sleep 30", timeout: .milliseconds(300))
        #expect(outcome.timedOut)
        #expect(outcome.status == 128 + Int(SIGKILL))
    }

    @Test("Output beyond the limits is discarded, and does not block the command")
    func boundedOutput() throws {
        let outcome = try run("head -c 3000000 /dev/zero; head -c 300000 /dev/zero >&2")
        #expect(outcome.succeeded)
        #expect(outcome.output.utf8.count == 1 << 20 && outcome.errors.utf8.count == 1 << 14)
    }

    @Test("A readable interrupt descriptor kills the command")
    func interrupted() throws {
        let bell = try Doorbell()
        bell.ring()
        let outcome = try ChildCommand.capture(
            ["/bin/sleep", "30"], limit: 0, interrupt: bell.descriptor)
        #expect(outcome.wasInterrupted && outcome.status == 128 + Int(SIGKILL))
        #expect(bell.answer())
    }

    @Test("A command inherits no descriptors, variables or blocked signals")
    func inheritance() throws {
        let leaked = fcntl(STDERR_FILENO, F_DUPFD, 100)
        defer { close(leaked) }
        let observed = Mutex<[String?]>([])
        try WorkerThread(name: "test") {
            let read = { ChildCommand.output(of: $0, limit: 4_096) }
            let closed = read(["/bin/sh", "-c", "test ! -e /proc/self/fd/\(leaked)"])
            let mask = read(["/bin/grep", "SigBlk", "/proc/self/status"])
            observed.withLock { $0 = [closed, mask, read(["/usr/bin/env"])] }
        }.join()
        let expected = ["", "SigBlk:\t0000000000000000\n", ChildProcess.baseEnvironment[0] + "\n"]
        #expect(observed.withLock { $0 } == expected)
    }

    @Test("A bound child is killed when its thread exits")
    func diesWithThread() throws {
        let child = Mutex<ChildProcess?>(nil)
        try WorkerThread(name: "test") {
            child.withLock {
                $0 = try? ChildProcess(["/bin/sleep", "30"], options: .diesWithThread)
            }
        }.join()
        #expect(child.withLock { $0 }?.wait() == 128 + SIGKILL)
    }
}
