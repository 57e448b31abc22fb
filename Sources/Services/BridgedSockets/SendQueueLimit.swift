import MeshBase

/// Decides which datagrams may join the send queue of a stream. The others are dropped, as a router
/// would drop them.
///
/// A fast link needs a long queue for bursts, and empties it at once. A queue that does not empty only
/// adds delay, so it is kept short.
package struct SendQueueLimit {
    /// For the kernel's own queue, in which nothing can be dropped.
    static let kernelBytes: Int32 = 16 << 10
    private static let burstBytes: Int = 256 << 10
    private static let standingBytes: Int = 16 << 10
    private static let burstTime: Duration = .milliseconds(10)
    /// Acknowledgments, keystrokes and heartbeats add no delay, and their loss costs a timeout.
    private static let smallBytes: Int = 512

    private var backloggedSince: BootInstant?

    package init() {}

    /// - Parameter queued: the bytes that the kernel did not accept in the last write.
    package mutating func noteWrite(leaving queued: Int, at now: BootInstant) {
        backloggedSince = queued == 0 ? nil : backloggedSince ?? now
    }

    package func admits(_ size: Int, after queued: Int, at now: BootInstant) -> Bool {
        guard size > Self.smallBytes, let backloggedSince, now - backloggedSince >= Self.burstTime
        else { return queued < Self.burstBytes }
        return queued < Self.standingBytes
    }
}
