import CNetlink
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import Synchronization
import Testing

@Suite("Open files", .serialized)
struct OpenFileTests {
    private func limit(_ change: (inout rlimit) -> Void = { _ in }) -> rlim_t {
        let files = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var limit = rlimit()
        getrlimit(files, &limit)
        change(&limit)
        setrlimit(files, &limit)
        return limit.rlim_cur
    }

    @Test("The open file limit is raised for this process but not for its children")
    func raisesLimitOnlyForThisProcess() throws {
        _ = limit { $0.rlim_cur = min($0.rlim_max, 1_024) }
        OpenFileLimit.raise()
        #expect(limit() > 1_024)
        // Open more files than the child's limit allows.
        let many = (0..<1_100).map { _ in dup(0) }
        defer { for descriptor in many { close(descriptor) } }
        #expect(many.allSatisfy { $0 > 0 })
        let question = ["/bin/sh", "-c", "echo; test $(ulimit -Sn) -eq 1024"]
        #expect(try ChildCommand.run(question) == 0)
        let result = try ChildCommand.capture(question, limit: 16, options: .diesWithThread)
        #expect(result.status == 0 && result.output == "\n")
        #expect(limit() > 1_024)
        #expect(try filesRefusedWhileProgramsStart() == 0)
    }

    private func filesRefusedWhileProgramsStart() throws -> Int {
        let isOver = Mutex(false)
        let refused = Mutex(0)
        let opener = try WorkerThread(name: "opener") {
            while !isOver.withLock({ $0 }) {
                if close(dup(0)) != 0 { refused.withLock { $0 += 1 } }
            }
        }
        for _ in 0..<50 { #expect(try ChildCommand.run(["/bin/true"]) == 0) }
        isOver.withLock { $0 = true }
        opener.join()
        return refused.withLock { $0 }
    }

    /// The observed behavior of a listener when descriptors run out.
    private struct Observed: Sendable {
        var hasThrown = false
        var wakesWhilePaused = 0
        var wakesAfterwards = 0
        var isAccepted = false
    }

    @Test("A listener pauses when descriptors run out, and accepts after it resumes")
    func listenerPausesWithoutDescriptors() throws {
        let outcome = Mutex(Observed())
        try WorkerThread(name: "test") {
            outcome.withLock { $0 = (try? OpenFileTests.exhaust()) ?? Observed() }
        }.join()
        let rest = outcome.withLock { $0 }
        #expect(rest.hasThrown)
        #expect(rest.wakesWhilePaused == 0)
        #expect(rest.wakesAfterwards == 1)
        #expect(rest.isAccepted)
    }

    private static func exhaust() throws -> Observed {
        // Unshare the descriptor table (CLONE_FILES), so that other tests are not affected.
        guard unshare(0x400) == 0 else { return Observed() }
        var rest = Observed()
        let home = SocketAddress(ip: .v4(0x7F00_0001), port: 0)
        let listener = try StreamListener(boundTo: home)
        let client = try StreamSocket(connectingTo: listener.localAddress)
        let poller = try ReadinessPoller()
        try poller.add(listener.descriptor, .input, token: 7)
        var fill: [Int32] = []
        while case let descriptor = dup(0), descriptor >= 0 { fill.append(descriptor) }
        var paused = PausedListeners()
        let now = BootInstant(nanoseconds: 1)
        do throws(SystemCallError) {
            _ = try listener.accept()
        } catch {
            rest.hasThrown = true
            paused.add(listener, token: 7, of: poller, at: now)
        }
        rest.wakesWhilePaused = poller.wait(milliseconds: 0).count
        for descriptor in fill { close(descriptor) }
        paused.resume(with: poller, at: now)
        rest.wakesWhilePaused += poller.wait(milliseconds: 0).count
        paused.resume(with: poller, at: paused.deadline ?? now)
        rest.wakesAfterwards = poller.wait(milliseconds: 0).count
        rest.isAccepted = try listener.accept() != nil
        withExtendedLifetime(client) {}
        return rest
    }
}
