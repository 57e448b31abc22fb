import CLinux
import Glibc
import LinuxIO

// The packet thread's loop, and how it waits between rounds.
extension PacketWorker {
    /// The descriptors that may have packets.
    package struct Inputs: BitwiseCopyable {
        let device: Bool
        let socket: Bool

        package static var all: Inputs { Inputs(device: true, socket: true) }
    }

    /// Runs until the control thread stops the worker.
    mutating func run() {
        // The shortest slice lets this thread preempt a busy sender, without a larger CPU share.
        clinux_thread_set_slice(100_000)
        var ready = Inputs.all
        while !shared.isStopping {
            let hadPackets = round(reading: ready)
            ready = .all
            // In an exchange, another round would only find both descriptors empty.
            if hadPackets, !moderation.isExchange { continue }
            switch moderation.nextWait(at: now) {
            case .block: ready = wait(milliseconds: gate.pollTimeout) ?? .all
            case .poll: ready = busyPoll() ?? .all
            case .pause:
                var time = timespec(tv_sec: 0, tv_nsec: WakeModeration.pause)
                nanosleep(&time, nil)
            }
        }
    }

    /// Lets the receiving application run after each burst of UDP datagrams.
    @inline(__always)
    mutating func pace(datagrams: Int) {
        if moderation.completesBurst(datagrams: datagrams) { sched_yield() }
    }

    private mutating func busyPoll() -> Inputs? {
        let start = SystemClock.bootNanoseconds()
        while true {
            // The process that is to respond may be waiting for this CPU.
            sched_yield()
            let end = SystemClock.bootNanoseconds()
            guard end &- start < WakeModeration.pollLimit else {
                moderation.pollFailed(from: start, to: end)
                return nil
            }
            if let ready = wait(milliseconds: 0) { return ready }
        }
    }

    /// Waits until the interface or the socket is readable, or the control thread signals. Returns
    /// `nil` after the timeout.
    private mutating func wait(milliseconds: Int32) -> Inputs? {
        var entries = (
            pollfd(fd: shared.bell.descriptor, events: Int16(POLLIN), revents: 0),
            pollfd(fd: socket.descriptor, events: Int16(POLLIN), revents: 0),
            pollfd(fd: hasDevice ? queue.descriptor : -1, events: Int16(POLLIN), revents: 0)
        )
        let count = withUnsafeMutablePointer(to: &entries) { pointer in
            pointer.withMemoryRebound(to: pollfd.self, capacity: 3) { poll($0, 3, milliseconds) }
        }
        guard count > 0 else { return nil }
        if entries.0.revents != 0 { shared.bell.answer() }
        if entries.1.revents & Int16(POLLERR) != 0 { interfaceQueue.collectDeparture() }
        return Inputs(device: entries.2.revents != 0, socket: entries.1.revents != 0)
    }
}
