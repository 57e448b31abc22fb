import Dispatch
import Glibc
import Sandbox
import Synchronization
import Testing

@Suite("The root helper's request threads") struct RequestThreadsTests {
    @Test("A blocked job delays no other job, and a job beyond the limit is rejected")
    func blocking() {
        let threads = RequestThreads(limit: 4)
        let (started, release) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        let job: RequestThreads.Job = {
            started.signal()
            release.wait()
        }
        // The second round also uses the threads that the first one has left waiting.
        for _ in 0..<2 {
            for _ in 0..<4 {
                #expect(Self.start(job, on: threads))
                #expect(started.wait(timeout: .now() + 30) == .success)
            }
            #expect(!threads.start {})
            for _ in 0..<4 { release.signal() }
        }
    }

    @Test("Consecutive jobs run on the same thread")
    func reuse() {
        let threads = RequestThreads(limit: 1)
        let done = DispatchSemaphore(value: 0)
        let used = Mutex<Set<String>>([])
        for _ in 0..<20 {
            let job: RequestThreads.Job = {
                // A new thread could get the pthread_t of one that has exited.
                var link = [CChar](repeating: 0, count: 64)
                _ = readlink("/proc/thread-self", &link, link.count)
                _ = used.withLock { $0.insert("\(link)") }
                done.signal()
            }
            #expect(Self.start(job, on: threads))
            #expect(done.wait(timeout: .now() + 30) == .success)
        }
        #expect(used.withLock { $0.count } == 1)
    }

    /// A job counts until its thread has returned from it.
    private static func start(_ job: @escaping RequestThreads.Job, on threads: RequestThreads)
        -> Bool
    {
        for _ in 0..<30_000 {
            if threads.start(job) { return true }
            usleep(1_000)
        }
        return false
    }
}
