import Cryptography
import MeshBase
import Synchronization

/// The transport keys and traffic counters of one completed handshake.
///
/// Control code and packet threads share it: the counter is atomic, and the replay window has a
/// lock that is held for a few nanoseconds. Packet threads use ``SessionHandle``, which avoids
/// reference counting.
public final class TransportSession: @unchecked Sendable {
    package let localIndex: UInt32
    package let remoteIndex: UInt32
    package let suite: PacketSuite
    package let isInitiator: Bool
    package let createdAt: BootInstant
    private let sendKey: PacketKey
    private let receiveKey: PacketKey
    private let state: UnsafeMutablePointer<SessionState>

    /// - Parameters:
    ///   - localIndex: The receiver index in packets from the peer.
    ///   - remoteIndex: The receiver index in packets to the peer.
    package init(
        localIndex: UInt32, remoteIndex: UInt32, suite: PacketSuite, sendKey: SecretBytes,
        receiveKey: SecretBytes, isInitiator: Bool, createdAt: BootInstant
    ) {
        self.localIndex = localIndex
        self.remoteIndex = remoteIndex
        self.suite = suite
        self.isInitiator = isInitiator
        self.createdAt = createdAt
        self.sendKey = PacketKey(sendKey, suite: suite)
        self.receiveKey = PacketKey(receiveKey, suite: suite)
        state = .allocate(capacity: 1)
        state.initialize(
            to: SessionState(
                localIndex: localIndex, remoteIndex: remoteIndex,
                messageLimit: suite.messageLimit,
                expiresAt: (createdAt + WireGuardSpecification.rejectAfterTime).nanoseconds,
                sendKey: self.sendKey.handle, receiveKey: self.receiveKey.handle))
    }

    deinit {
        state.deinitialize(count: 1)
        state.deallocate()
    }

    /// A handle for the packet loop, whose table keeps this object alive.
    package var handle: SessionHandle { SessionHandle(state: state) }

    /// A whole transport datagram: header, `plaintext` padded to 16 bytes, tag.
    ///
    /// - Parameter limit: Padding does not go beyond it.
    ///
    /// An empty plaintext is a keepalive. `nil` when the counter is exhausted or the session is
    /// older than REJECT_AFTER_TIME ("WireGuard" section 6.2).
    package func seal(
        _ plaintext: [UInt8], as payload: SessionPayload = .frame, paddedTo limit: Int = .max,
        at now: BootInstant
    ) -> [UInt8]? {
        guard handle.isUsable(at: now.nanoseconds), let counter = handle.reserve(1) else {
            return nil
        }
        return seal(plaintext, as: payload, counter: counter, paddedTo: limit, at: now)
    }

    /// Like ``seal(_:as:paddedTo:at:)``, but returns the datagrams of two ``Fragment``s.
    package func sealFragments(of plaintext: [UInt8], at now: BootInstant) -> [[UInt8]]? {
        guard handle.isUsable(at: now.nanoseconds), let first = handle.reserve(2) else {
            return nil
        }
        return zip(Fragment.split(plaintext), first...).map {
            seal($0, as: .frame, counter: $1, paddedTo: 0, at: now)
        }
    }

    private func seal(
        _ plaintext: [UInt8], as payload: SessionPayload, counter: UInt64, paddedTo limit: Int,
        at now: BootInstant
    ) -> [UInt8] {
        let handle = self.handle
        var padded = plaintext
        while padded.count % 16 != 0, padded.count < limit { padded.append(0) }
        let count = SessionHandle.overhead + padded.count
        let datagram = [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            guard let output = buffer.baseAddress else { return }
            padded.withUnsafeBufferPointer { input in
                handle.seal(
                    counter: counter, input.baseAddress ?? UnsafePointer(output),
                    count: padded.count, to: output)
            }
            filled = count
        }
        handle.noteSent(
            plaintext.isEmpty ? .keepalive : payload, bytes: UInt64(count), at: now.nanoseconds)
        return datagram
    }

    /// Decrypts a transport datagram and returns the padded plaintext.
    ///
    /// Returns `nil` without changing state if the datagram is malformed, forged, replayed or
    /// expired.
    package func open(_ datagram: [UInt8], at now: BootInstant) -> [UInt8]? {
        let handle = self.handle
        let count = datagram.count
        guard count >= SessionHandle.overhead, handle.isUsable(at: now.nanoseconds) else {
            return nil
        }
        var isAccepted = false
        let capacity = count - SessionHandle.overhead
        let plaintext = [UInt8](unsafeUninitializedCapacity: max(capacity, 1)) { buffer, filled in
            guard let output = buffer.baseAddress else { return }
            datagram.withUnsafeBufferPointer { input in
                guard let start = input.baseAddress,
                    SessionHandle.isTransport(start, count: count),
                    SessionHandle.receiverIndex(start) == localIndex,
                    handle.open(start, count: count, to: output)
                else { return }
                isAccepted = handle.accept(SessionHandle.counter(start))
            }
            filled = isAccepted ? capacity : 0
        }
        guard isAccepted else { return nil }
        handle.noteReceived(
            packets: 1, bytes: UInt64(count), hasData: capacity > 0, at: now.nanoseconds)
        return plaintext
    }

    /// The session's activity so far, across all threads.
    package var activity: SessionActivity { state.pointee.activity }
}

/// A session's traffic statistics, which drive the tunnel's timers.
package struct SessionActivity: Hashable, Sendable {
    package var lastPacketSent: BootInstant?
    /// A keepalive counts as sent and received but not as data.
    package var lastDataSent: BootInstant?
    package var lastSent: BootInstant?
    package var lastDataReceived: BootInstant?
    package var lastReceived: BootInstant?
    /// The number of counters reserved, an upper bound on the packets sent.
    package var messagesSent: UInt64 = 0
    package var messagesReceived: UInt64 = 0
    /// Bytes of whole datagrams, without IP and UDP headers.
    package var bytesSent: UInt64 = 0
    package var bytesReceived: UInt64 = 0
}

extension PacketSuite {
    /// Counters at or above this limit are neither sent nor accepted.
    ///
    /// ChaCha20-Poly1305: REJECT_AFTER_MESSAGES ("WireGuard" section 6.1, 2^64 - 2^13 - 1).
    /// AES-256-GCM: 2^32, sixteen times the rekey threshold. At 96 blocks per packet, a
    /// distinguisher's advantage stays below 2^-50.
    var messageLimit: UInt64 {
        switch self {
        case .chaCha20Poly1305: UInt64.max - (1 << 13)
        case .aes256GCM: 1 << 32
        }
    }
}

extension TransportSession: Equatable {
    public static func == (first: TransportSession, second: TransportSession) -> Bool {
        first === second
    }
}
