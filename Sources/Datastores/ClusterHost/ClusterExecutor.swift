import CProcess
import ClusterModel
import Cryptography
import Glibc
import MeshBase
import Synchronization

/// Executes the commands of a ``ClusterCoordinator`` on this machine.
///
/// Commands run in order on one permanent thread. That thread also starts the datastore's
/// supervisor, whose parent-death signal is tied to it. `execute` only enqueues. Results are
/// delivered through `report` on the executor's thread, or on a watcher thread for a process exit.
package final class ClusterExecutor: Sendable {
    package struct Settings: Sendable {
        /// Holds all datastore files. Created on demand with mode 0700.
        package var directory: String
        /// Decrypts join grants.
        package var privateKey: StaticPrivateKey
        /// Distinguishes the datastores of different meshes. Not secret.
        package var clusterToken: String
        /// The executable, and arguments that end with ``supervisorArgument``.
        package var supervisor: [String]
        package var etcdProgram: String
        /// The directory of the operator's ``BootstrapHooks``.
        package var hookDirectory = "/etc/edgevpn/hooks"
        package var runner = DatastoreRunner.etcd
        /// Writes a warning to the daemon's log; called on the executor's thread.
        package var log: @Sendable (String) -> Void = { _ in }
        /// Logs an event that also occurs in normal operation.
        package var inform: @Sendable (String) -> Void = { _ in }
        /// Returns the mesh's current bootstrap generation, or 0 if it is unknown.
        package var meshGeneration: @Sendable () -> UInt32 = { 0 }
        /// How long a start may take before its progress is reported, and how often after that.
        package var progressInterval: Duration = .seconds(25)
        /// How long a joiner may take to become ready. Must be shorter than the coordinator's
        /// command timeout.
        package var joinTimeout = Duration.seconds(150)

        package init(
            directory: String, privateKey: StaticPrivateKey, clusterToken: String,
            supervisor: [String] = ["/proc/self/exe", supervisorArgument],
            etcdProgram: String = "etcd"
        ) {
            self.directory = directory
            self.privateKey = privateKey
            self.clusterToken = clusterToken
            self.supervisor = supervisor
            self.etcdProgram = etcdProgram
        }
    }

    private let mailbox: CommandMailbox
    private let settings: Settings
    /// Set by the executor's thread when it starts.
    private let etcd: Mutex<LocalEtcd?> = Mutex(nil)
    private let clients: Mutex<[DatastoreRole: KubernetesClient]> = Mutex([:])
    /// `state-dir/cluster`
    package let directory: String
    let report: @Sendable (HostReport) -> Void
    let failures: StepFailures = StepFailures()

    /// - Parameter report: forwards a report to the control loop. Called from other threads.
    package init(settings: Settings, report: @escaping @Sendable (HostReport) -> Void) {
        let directory = settings.directory
        let mailbox = CommandMailbox()
        self.mailbox = mailbox
        self.directory = directory
        self.report = report
        self.settings = settings
        startThread(named: "evpn-cluster") { [self] in
            let rollback = RollbackDetector()
            let host = DatastoreHost(settings: settings, mailbox: mailbox, failures: failures) {
                outcome in
                if case .exited(let reason) = outcome {
                    // A member also exits when it leaves. The node warns if an outage follows.
                    settings.inform("the datastore stopped: \(reason.text)")
                }
                rollback.note(outcome)
                report(outcome)
            }
            let local = host.driver.etcd
            etcd.withLock { $0 = local }
            for role in [DatastoreRole.server, .agent] {
                let client = host.driver.kubernetes(role)
                clients.withLock { $0[role] = client }
            }
            host.run(rollback)
        }
    }

    /// Queues a command and returns at once. `stop` also interrupts the command that is running.
    package func execute(_ command: HostCommand) {
        mailbox.post(.command(command))
    }

    /// Runs a short job on the executor's thread after everything already queued.
    func post(_ job: @escaping @Sendable () -> Void) {
        mailbox.post(job)
    }

    /// Moves etcd's leadership to another server if this one has it. Call this before a planned stop,
    /// while the mesh still works. It blocks, but does not wait for the running command.
    package func yieldLeadership() {
        var local = etcd.withLock { $0 }
        local?.interrupt = -1
        local?.moveLeadership(from: nil, settings)
    }

    /// A client for use on other threads.
    func kubernetes(_ role: DatastoreRole) throws(HostFailure) -> KubernetesClient {
        guard var client = clients.withLock({ $0[role] }) else {
            throw HostFailure("this datastore is not Kubernetes")
        }
        client.interrupt = -1
        return client
    }

    /// Shuts down gracefully and waits for completion. A datastore that is bound to the daemon
    /// stops; a released one keeps running.
    package func shutDown() {
        mailbox.post(.shutDown)
        mailbox.waitForEnd()
    }
}

/// The queue between the control thread and the executor's thread.
final class CommandMailbox: Sendable {
    enum MailboxMessage: Sendable {
        case command(HostCommand)
        case processEnded(pid_t)
        case shutDown

        /// Whether this message interrupts the running command.
        var isUrgent: Bool {
            switch self {
            case .command(.stop), .shutDown: true
            case .command, .processEnded: false
            }
        }
    }

    private enum Entry: Sendable {
        case message(MailboxMessage)
        /// A job that the queue runs itself, in order.
        case job(@Sendable () -> Void)

        var isUrgent: Bool {
            switch self {
            case .message(let message): message.isUrgent
            case .job: false
            }
        }
    }

    private struct State {
        var entries: [Entry] = []
        var hasEnded = false
    }

    private let state = Mutex(State())
    /// A semaphore that counts queued entries and wakes the executor's thread.
    private let arrivals: Int32
    /// Readable while an urgent message is queued. Running commands poll it.
    let interrupt: Int32
    private let end: Int32

    init() {
        arrivals = eventfd(0, Int32(EFD_CLOEXEC) | Int32(EFD_SEMAPHORE))
        interrupt = eventfd(0, Int32(EFD_CLOEXEC) | Int32(EFD_NONBLOCK))
        end = eventfd(0, Int32(EFD_CLOEXEC))
        precondition(arrivals >= 0 && interrupt >= 0 && end >= 0, "out of file descriptors")
    }

    deinit {
        close(arrivals)
        close(interrupt)
        close(end)
    }

    func post(_ message: MailboxMessage) {
        post(Entry.message(message))
    }

    func post(_ job: @escaping @Sendable () -> Void) {
        post(Entry.job(job))
    }

    private func post(_ entry: Entry) {
        let isOpen = state.withLock { state in
            guard !state.hasEnded else { return false }
            state.entries.append(entry)
            return true
        }
        guard isOpen else { return }
        if entry.isUrgent { eventfd_write(interrupt, 1) }
        eventfd_write(arrivals, 1)
    }

    /// Blocks until a message is available, and returns it.
    func next() -> MailboxMessage {
        while true {
            var count: eventfd_t = 0
            _ = eventfd_read(arrivals, &count)
            let entry = state.withLock { state in
                state.entries.isEmpty ? nil : state.entries.removeFirst()
            }
            guard let entry else { continue }
            let urgentLeft = state.withLock { $0.entries.contains { $0.isUrgent } }
            if !urgentLeft { _ = eventfd_read(interrupt, &count) }
            switch entry {
            case .job(let job): job()
            case .message(let message): return message
            }
        }
    }

    /// Removes and returns the queued deadline renewals, so that the running command can apply
    /// them.
    func takeDeadlines() -> [BootInstant] {
        state.withLock { state in
            var deadlines: [BootInstant] = []
            state.entries.removeAll { entry in
                guard case .message(.command(.extendDeadline(let deadline))) = entry else {
                    return false
                }
                deadlines.append(deadline)
                return true
            }
            return deadlines
        }
    }

    /// Waits up to `milliseconds` for an urgent message, and returns whether one is queued.
    func isInterrupted(within milliseconds: Int32) -> Bool {
        isReadable(interrupt, within: milliseconds)
    }

    func finish() {
        state.withLock { $0.hasEnded = true }
        eventfd_write(end, 1)
    }

    func waitForEnd() {
        var set = pollfd(fd: end, events: Int16(POLLIN), revents: 0)
        while poll(&set, 1, -1) < 0, errno == EINTR {}
    }
}
