import Cryptography
import MeshBase
import Synchronization

/// The per-packet state of a session, stored at a fixed address.
@usableFromInline
struct SessionState: ~Copyable {
    @usableFromInline let localIndex: UInt32
    @usableFromInline let remoteIndex: UInt32
    @usableFromInline let messageLimit: UInt64
    @usableFromInline let expiresAt: UInt64
    @usableFromInline let sendKey: PacketKeyHandle
    @usableFromInline let receiveKey: PacketKeyHandle

    @usableFromInline let nextCounter = Atomic<UInt64>(0)
    @usableFromInline let lastPacketSent = Atomic<UInt64>(.max)
    @usableFromInline let lastFrameSent = Atomic<UInt64>(.max)
    @usableFromInline let lastSent = Atomic<UInt64>(.max)
    @usableFromInline let bytesSent = Atomic<UInt64>(0)

    @usableFromInline let lastDataReceived = Atomic<UInt64>(.max)
    @usableFromInline let lastReceived = Atomic<UInt64>(.max)
    @usableFromInline let bytesReceived = Atomic<UInt64>(0)
    @usableFromInline let messagesReceived = Atomic<UInt64>(0)

    /// A spinlock that guards `window`. It is held for one bitmap access.
    @usableFromInline let windowIsBusy = Atomic<Bool>(false)
    @usableFromInline var window = ReplayWindow()

    init(
        localIndex: UInt32, remoteIndex: UInt32, messageLimit: UInt64, expiresAt: UInt64,
        sendKey: PacketKeyHandle, receiveKey: PacketKeyHandle
    ) {
        self.localIndex = localIndex
        self.remoteIndex = remoteIndex
        self.messageLimit = messageLimit
        self.expiresAt = expiresAt
        self.sendKey = sendKey
        self.receiveKey = receiveKey
    }

    var activity: SessionActivity {
        let packet = instant(lastPacketSent)
        return SessionActivity(
            lastPacketSent: packet, lastDataSent: later(packet, instant(lastFrameSent)),
            lastSent: instant(lastSent),
            lastDataReceived: instant(lastDataReceived), lastReceived: instant(lastReceived),
            messagesSent: nextCounter.load(ordering: .relaxed),
            messagesReceived: messagesReceived.load(ordering: .relaxed),
            bytesSent: bytesSent.load(ordering: .relaxed),
            bytesReceived: bytesReceived.load(ordering: .relaxed))
    }

    private func instant(_ stored: borrowing Atomic<UInt64>) -> BootInstant? {
        let nanoseconds = stored.load(ordering: .relaxed)
        return nanoseconds == .max ? nil : BootInstant(nanoseconds: nanoseconds)
    }
}

/// What a transport datagram carries.
@frozen public enum SessionPayload: Sendable {
    case packets, frame, keepalive
}

/// An unretained pointer to a session, for the packet loops.
///
/// It is valid while the ``TransportSession`` is alive. All methods are thread-safe.
@frozen public struct SessionHandle: @unchecked Sendable {
    @usableFromInline let state: UnsafeMutablePointer<SessionState>

    @usableFromInline
    init(state: UnsafeMutablePointer<SessionState>) {
        self.state = state
    }

    /// Header (16 bytes) and tag (16 bytes) of a transport datagram.
    @inlinable public static var overhead: Int { 32 }

    /// The size of the header before the ciphertext.
    @inlinable public static var headerCount: Int { 16 }

    @inlinable public var localIndex: UInt32 { state.pointee.localIndex }

    /// Whether the session is younger than REJECT_AFTER_TIME at `now` (boot clock, nanoseconds).
    @inlinable @inline(__always)
    public func isUsable(at now: UInt64) -> Bool { now < state.pointee.expiresAt }

    /// Reserves `count` consecutive counters for this thread. Returns `nil` if the counters are
    /// exhausted.
    @inlinable @inline(__always)
    public func reserve(_ count: UInt64) -> UInt64? {
        let first = state.pointee.nextCounter.wrappingAdd(count, ordering: .relaxed).oldValue
        if first < state.pointee.messageLimit &- count { return first }
        state.pointee.nextCounter.wrappingSubtract(count, ordering: .relaxed)
        return nil
    }

    /// Writes a whole transport datagram of `count + 32` bytes to `output`.
    ///
    /// - Parameters:
    ///   - counter: One from ``reserve(_:)``, used once.
    ///   - input: Plaintext that is already padded and does not overlap `output`.
    @inlinable @inline(__always)
    public func seal(
        counter: UInt64, _ input: UnsafePointer<UInt8>, count: Int,
        to output: UnsafeMutablePointer<UInt8>
    ) {
        let header = UnsafeMutableRawPointer(output)
        header.storeBytes(of: UInt32(4).littleEndian, as: UInt32.self)
        header.storeBytes(
            of: state.pointee.remoteIndex.littleEndian, toByteOffset: 4, as: UInt32.self)
        header.storeBytes(of: counter.littleEndian, toByteOffset: 8, as: UInt64.self)
        state.pointee.sendKey.seal(counter: counter, input, count: count, to: output + 16)
    }

    /// Decrypts a datagram that passed ``isTransport(_:count:)`` into `count - 32` bytes,
    /// optionally in place.
    ///
    /// It does not check for replays. Use the plaintext only after ``accept(_:)`` succeeds.
    @inlinable @inline(__always)
    public func open(
        _ datagram: UnsafePointer<UInt8>, count: Int, to output: UnsafeMutablePointer<UInt8>
    ) -> Bool {
        let counter = SessionHandle.counter(datagram)
        guard counter < state.pointee.messageLimit else { return false }
        return state.pointee.receiveKey.open(
            counter: counter, datagram + 16, count: count &- 16, to: output)
    }

    /// Marks the counter of an authenticated packet as seen. Returns `false` if it is a replay or
    /// too old.
    @inlinable @inline(__always)
    public func accept(_ counter: UInt64) -> Bool {
        while state.pointee.windowIsBusy.exchange(true, ordering: .acquiring) {}
        let isNew = state.pointee.window.accept(counter)
        state.pointee.windowIsBusy.store(false, ordering: .releasing)
        return isNew
    }

    /// Records what was sealed; `bytes` counts whole datagrams.
    @inlinable @inline(__always)
    public func noteSent(_ payload: SessionPayload, bytes: UInt64, at now: UInt64) {
        state.pointee.lastSent.store(now, ordering: .relaxed)
        switch payload {
        case .packets: state.pointee.lastPacketSent.store(now, ordering: .relaxed)
        case .frame: state.pointee.lastFrameSent.store(now, ordering: .relaxed)
        case .keepalive: break
        }
        state.pointee.bytesSent.wrappingAdd(bytes, ordering: .relaxed)
    }

    /// Records packets that were accepted.
    @inlinable @inline(__always)
    public func noteReceived(packets: UInt64, bytes: UInt64, hasData: Bool, at now: UInt64) {
        state.pointee.lastReceived.store(now, ordering: .relaxed)
        if hasData { state.pointee.lastDataReceived.store(now, ordering: .relaxed) }
        state.pointee.bytesReceived.wrappingAdd(bytes, ordering: .relaxed)
        state.pointee.messagesReceived.wrappingAdd(packets, ordering: .relaxed)
    }

    /// The first four bytes of a packet, as a number in network order.
    public static let typeWord: UInt32 = 0x0400_0000

    /// Type 4, zero reserved bytes, and room for header and tag.
    @inlinable @inline(__always)
    public static func isTransport(_ datagram: UnsafePointer<UInt8>, count: Int) -> Bool {
        count >= overhead
            && UnsafeRawPointer(datagram).loadUnaligned(as: UInt32.self).littleEndian == 4
    }

    @inlinable @inline(__always)
    public static func receiverIndex(_ datagram: UnsafePointer<UInt8>) -> UInt32 {
        UnsafeRawPointer(datagram + 4).loadUnaligned(as: UInt32.self).littleEndian
    }

    @inlinable @inline(__always)
    public static func counter(_ datagram: UnsafePointer<UInt8>) -> UInt64 {
        UnsafeRawPointer(datagram + 8).loadUnaligned(as: UInt64.self).littleEndian
    }
}
