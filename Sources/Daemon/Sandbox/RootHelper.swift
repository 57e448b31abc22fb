import CSandbox
import ClusterHost
import Configuration
import Daemon
import Glibc
import HTTPAPI
import HostNetwork
import LinuxIO
import Logging
import MeshBase
import ProcessSupport
import Runtime
import Storage
import Synchronization

/// The process that keeps root. It validates and performs ``HelperRequest``s, and exits as soon as the
/// network process does, so that its own children clean up as they do after a crash.
package final class RootHelper: Sendable {
    /// The helper's only argument. Its standard input is the channel.
    package static let argument = "internal-root-helper"
    static let dnsPort: UInt16 = 53
    /// A node has about ten threads that can each wait for one response.
    private static let callLimit: Int = 256

    /// Performs a request, and returns its response.
    private typealias Work = @Sendable () throws -> HelperChannel.Message

    /// What the node has started.
    struct Session {
        var host: (any HostControl)?
        var datastore: DatastoreServer?
        var releaseDevice: PersistentDevice.Release?
        var hasAPISocket = false
    }

    let setup: HelperSetup
    let options: DaemonOptions
    let launch: DatastoreLaunch
    let policy: StateFilePolicy
    let logger: Logger
    let channel: HelperChannel
    let session: Mutex<Session> = Mutex(Session())
    private let threads: RequestThreads = RequestThreads(limit: callLimit)

    package static func run() -> Never {
        csandbox_set_name("evpn-helper")
        CrashLog.setSubject("the root helper")
        // A terminal signals both processes, and the node needs its helper to shut down. Children
        // would inherit SIG_IGN.
        for number in [SIGTERM, SIGINT, SIGHUP, SIGPIPE] { signal(number) { _ in } }
        // Move the channel to a descriptor that children do not inherit.
        let channel = HelperChannel(socket: fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 3))
        dup2(STDOUT_FILENO, STDIN_FILENO)
        guard let setup: HelperSetup = channel.receive()?.value(),
            let options = try? setup.options()
        else {
            exitProgram(
                .usageError(argument, "only a node runs this", fix: "run `edgevpn-swift up`"))
        }
        ProcessLog.format = options.logFormat
        LogRotation.rotateOwnLog(repeats: true)
        let helper = RootHelper(setup, options, channel)
        channel.send(HelperChannel.Message(call: 0, true))
        while let message = channel.receive() { helper.accept(message) }
        _exit(0)
    }

    private init(_ setup: HelperSetup, _ options: DaemonOptions, _ channel: HelperChannel) {
        self.setup = setup
        self.options = options
        self.channel = channel
        launch = setup.launch(options)
        policy = StateFilePolicy(directory: setup.statePath, dataPaths: launch.dataPaths)
        var handler = LineLogHandler { level, text in
            channel.send(HelperChannel.Message(call: 0, HelperEvent.log(level, text)))
        }
        // The node applies its own log level.
        handler.logLevel = .trace
        logger = Logger(label: "edgevpn") { _ in handler }
    }

    func send(_ event: HelperEvent) { channel.send(HelperChannel.Message(call: 0, event)) }

    private func accept(_ message: HelperChannel.Message) {
        let work: Work
        switch message.kind {
        case .fileRequest:
            guard let request = try? FileRequest(decoding: Array(message.body)) else {
                return reject(message)
            }
            work = { [self] in try perform(request) }
        case .regular:
            guard let request: HelperRequest = message.value() else { return reject(message) }
            work = { [self] in try perform(request, descriptors: message.descriptors) }
            if request.isOrdered { return respond(to: message, with: work) }
        case .failure: return reject(message)
        }
        // A request can block, for example on a stalled disk.
        if !threads.start({ [self] in respond(to: message, with: work) }) { reject(message) }
    }

    private func reject(_ message: HelperChannel.Message) {
        respond(to: message) { [self] in throw rejection("a request") }
    }

    private func respond(to message: HelperChannel.Message, with work: Work) {
        var response: HelperChannel.Message
        do {
            response = try work()
        } catch {
            response = HelperChannel.Message(call: 0, HelperFailure(converting: error))
            response.kind = .failure
        }
        // The node may bind a socket's port again as soon as it has the response.
        for descriptor in message.descriptors { close(descriptor) }
        response.call = message.call
        if message.call != 0, !channel.send(response) {
            // The node must not wait forever for a response that is too large.
            var failure = HelperChannel.Message(call: message.call, HelperFailure.rejected)
            failure.kind = .failure
            channel.send(failure)
        }
        for descriptor in response.descriptors { close(descriptor) }
    }

    /// Logs and returns the failure for a request that a working node never sends.
    func rejection(_ subject: String) -> HelperFailure {
        logger.error("the root helper rejected \(subject)")
        return .rejected
    }
}

extension HelperFailure {
    fileprivate init(converting error: any Error) {
        switch error {
        case let error as HelperFailure: self = error
        case let error as CommandFailure: self.init(error.problems)
        case let error as ConfigError: self.init([error])
        case let error as NodeServiceError: self.init(error.description, fix: error.fix)
        case let error as APIListenError:
            self.init(error.message, fix: error.fix, code: error.isTaken ? EADDRINUSE : EIO)
        case let error as SystemCallError: self.init(error.operation, code: error.code)
        case let error as FileSystemError: self.init(error.description, code: error.code)
        default: self.init("\(error)")
        }
    }
}
