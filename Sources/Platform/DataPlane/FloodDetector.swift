/// Detects a flood from unknown sources, and sets the kernel's sampling rate so that about ``targetPerWindow``
/// datagrams pass per ``window``.
package struct FloodDetector: BitwiseCopyable {
    /// One in 2^shift datagrams from unknown sources passes. 0 means that there is no flood.
    package private(set) var shift = 0
    /// When to call ``closeWindow(at:greatest:)`` next, in nanoseconds. `UInt64.max` while idle.
    package private(set) var dueAt = UInt64.max
    private var arrived = 0
    private var refused = 0

    /// The length of a window in nanoseconds.
    package static let window: UInt64 = 100_000_000
    /// The target number of datagrams that reach the packet thread per window.
    static let targetPerWindow = 100
    /// The number of rejected datagrams per window that indicates a flood.
    static let alarm = 50

    package init() {}

    /// Counts an accepted or rejected datagram from an unknown source.
    @inline(__always)
    package mutating func count(isRefused: Bool, at now: UInt64) {
        arrived &+= 1
        if isRefused { refused &+= 1 }
        if dueAt == .max { dueAt = now &+ FloodDetector.window }
    }

    /// The timeout for poll(2), in milliseconds.
    var pollTimeout: Int32 { dueAt == .max ? -1 : Int32(FloodDetector.window / 1_000_000) }

    /// Ends the current window. Returns whether ``shift`` changed.
    package mutating func closeWindow(at now: UInt64, greatest: Int) -> Bool {
        let before = shift
        if shift == 0 {
            if refused >= FloodDetector.alarm { tighten(to: FloodDetector.targetPerWindow) }
        } else if arrived > 2 * FloodDetector.targetPerWindow {
            tighten(to: FloodDetector.targetPerWindow)
        } else if arrived < FloodDetector.targetPerWindow / 4 {
            shift -= 1
        }
        shift = min(shift, greatest)
        arrived = 0
        refused = 0
        // Without a flood, no timer is needed until an unknown source sends again.
        dueAt = shift > 0 ? now &+ FloodDetector.window : .max
        return shift != before
    }

    private mutating func tighten(to count: Int) {
        var rest = arrived
        while rest > count {
            rest /= 2
            shift += 1
        }
    }
}
