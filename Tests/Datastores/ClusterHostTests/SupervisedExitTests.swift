import ClusterModel
import Glibc
import LinuxIO
import Testing

/// A datastore's child processes may outlive it and keep writing to its output.
@Test("The supervisor reports an exit while a grandchild keeps writing")
func reportsExitWhileGrandchildWrites() throws {
    let scratch = ScratchDirectory()
    var ends: [Int32] = [-1, -1]
    try #require(socketpair(AF_UNIX, Int32(SOCK_SEQPACKET.rawValue), 0, &ends) == 0)
    defer { for end in ends { close(end) } }
    let script = "(while sleep 0.05; do echo more || exit; done) & echo $! >&2; exit 3"
    let words = [
        probeProgram, "internal-supervise", "\(getpid())", "0", scratch.path + "/log", "/bin/sh",
        "-c", script,
    ]
    let options: ChildProcess.Options = [.diesWithThread, .newSession]
    let supervisor = try ChildProcess(words, input: ends[1], options: options).pid
    defer {
        kill(supervisor, SIGKILL)
        var status: Int32 = 0
        waitpid(supervisor, &status, 0)
    }
    var kinds = ""
    var number: UInt8 = 0
    while !kinds.hasSuffix("x") {
        var wanted = pollfd(fd: ends[0], events: Int16(POLLIN), revents: 0)
        var message = [UInt8](repeating: 0, count: 9)
        guard poll(&wanted, 1, 20_000) > 0, read(ends[0], &message, message.count) == 9 else {
            break
        }
        kinds.append(Character(UnicodeScalar(message[0])))
        number = message[1]
    }
    #expect(kinds == "sx")
    #expect(number == 3)
    #expect(run(["/bin/cat", scratch.path + "/log"]).output.contains("\n"), "its last words")
}

@Test("The supervisor logs the signal that has killed the datastore")
func logsFatalSignal() throws {
    let scratch = ScratchDirectory()
    var ends: [Int32] = [-1, -1]
    try #require(socketpair(AF_UNIX, Int32(SOCK_SEQPACKET.rawValue), 0, &ends) == 0)
    defer { for end in ends { close(end) } }
    let words = [
        probeProgram, "internal-supervise", "\(getpid())", "0", scratch.path + "/log", "/bin/sh",
        "-c", "printf working; kill -9 $$",
    ]
    let options: ChildProcess.Options = [.diesWithThread, .newSession]
    var status: Int32 = 0
    waitpid(try ChildProcess(words, input: ends[1], options: options).pid, &status, 0)
    let log = run(["/bin/cat", scratch.path + "/log"]).output
    #expect(DatastoreLog.exitCause(in: log)?.hasPrefix("killed by SIGKILL") == true, "\(log)")
}
