import LinuxIO
import MeshBase
import Synchronization

/// The thread that owns the node. It runs the jobs of ``NodeRuntime``, and waits for descriptors
/// and deadlines in between.
///
/// As the actor's executor, it runs every call to the actor, so the node is never accessed by two
/// threads and never waits for the cooperative pool.
package final class ControlThread: SerialExecutor {
    private let jobs = Mutex<[UnownedJob]>([])
    private let doorbell: Doorbell
    private let poller: Poller
    private let identity = Mutex<ThreadIdentity?>(nil)
    private let isRetired: Atomic<Bool> = Atomic(false)
    private let retiredTurn: Mutex<Void> = Mutex(())

    package init() throws(SystemCallError) {
        let doorbell = try Doorbell()
        let poller = try Poller()
        try poller.add(doorbell.descriptor, token: ControlThread.doorbellToken)
        self.doorbell = doorbell
        self.poller = poller
    }

    private static let doorbellToken: UInt64 = .max - 1

    /// Reports `descriptor` as `index` whenever it is readable, until it is closed.
    func watch(_ descriptor: Int32, as index: Int) throws(SystemCallError) {
        try poller.add(descriptor, token: UInt64(index))
    }

    /// Lets `assumeIsolated` succeed on this thread outside of jobs, and nowhere else.
    package func checkIsolated() {
        precondition(
            identity.withLock { $0 } == .current, "only the control thread may use the node")
    }

    /// Binds this executor to the calling thread.
    func adoptCurrentThread() {
        identity.withLock { $0 = .current }
    }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        jobs.withLock { $0.append(job) }
        doorbell.ring()
        if isRetired.load(ordering: .sequentiallyConsistent) { retire() }
    }

    /// Runs pending and later jobs on short-lived threads, once the control thread has exited or
    /// will never start. A call to a stopped node would otherwise hang, and keep its files open.
    func retire() {
        isRetired.store(true, ordering: .sequentiallyConsistent)
        guard jobs.withLock({ !$0.isEmpty }) else { return }
        try? WorkerThread(name: "evpn-control") { [self] in
            retiredTurn.withLock { _ in runJobs() }
        }.detach()
    }

    package func asUnownedSerialExecutor() -> UnownedSerialExecutor {
        UnownedSerialExecutor(ordinary: self)
    }

    /// Runs until `next` returns `nil`. Call it once, on the control thread.
    ///
    /// - Parameter descriptors: the descriptors to watch, which are reported by index.
    /// - Parameter next: handles the ready descriptors and returns the next deadline. `.some(nil)`
    ///   means no deadline, and `nil` ends the loop.
    func run(
        watching descriptors: [Int32], next: (_ ready: [Int]) -> BootInstant??
    ) throws(SystemCallError) {
        for (index, descriptor) in descriptors.enumerated() { try watch(descriptor, as: index) }
        var ready: [Int] = []
        while let deadline = next(ready) {
            ready = []
            for token in poller.wait(until: deadline) {
                if token == ControlThread.doorbellToken {
                    doorbell.answer()
                } else {
                    ready.append(Int(token))
                }
            }
            runJobs()
        }
        // Complete pending calls against the stopped node.
        runJobs()
    }

    private func runJobs() {
        let pending = jobs.withLock { jobs in
            defer { jobs = [] }
            return jobs
        }
        for job in pending { job.runSynchronously(on: asUnownedSerialExecutor()) }
    }
}
