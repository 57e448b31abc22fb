import DNSService
import LinuxIO
import Logging
import MeshBase
import MeshNode

/// The multicast DNS sockets, which are open only while LAN discovery is on.
final class MulticastSockets {
    private let thread: ControlThread
    private let logger: Logger
    /// `nil` while the sockets are closed.
    private(set) var service: MulticastService?

    init(thread: ControlThread, logger: Logger) {
        self.thread = thread
        self.logger = logger
    }

    /// Opens the sockets unless they are open, and returns the problem if that fails.
    ///
    /// - Parameter index: how the control thread reports them when they are readable.
    func open(on interfaces: [LocalInterface], as index: Int) -> Diagnostic? {
        guard service == nil else { return nil }
        do throws(SystemCallError) {
            let service = try MulticastService()
            for problem in service.problems { logger.warning("multicast DNS: \(problem)") }
            for descriptor in service.descriptors { try thread.watch(descriptor, as: index) }
            service.join(interfaces)
            self.service = service
            return nil
        } catch {
            return Diagnostic(
                .multicastUnavailable, "multicast DNS: \(error); LAN discovery is disabled")
        }
    }

    func close() { service = nil }
}
