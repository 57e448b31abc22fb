import CPacketCipher
import CSodium

/// The packet key for one direction, in its cipher library's format. Zeroed on deallocation.
///
/// A key lives for at most three minutes, and a node holds six for each of thousands of peers. In
/// libsodium's guarded pages they would exceed the kernel's mapping limit (65,530), so they are
/// stored on the heap, as in other implementations.
public final class PacketKey: @unchecked Sendable {
    private let storage: UnsafeMutableRawPointer
    private let count: Int

    package init(_ secret: SecretBytes, for cipher: PacketCipher) {
        let functions = cipher.functions
        count = functions.pointee.key_bytes
        let memory = UnsafeMutableRawPointer.allocate(byteCount: count, alignment: 64)
        storage = memory
        let key = memory.bindMemory(to: packet_key.self, capacity: 1)
        secret.withBytes { packet_key_prepare(key, functions, $0) }
    }

    /// - Parameter suite: Must be available. Unavailable suites are never negotiated.
    package convenience init(_ secret: SecretBytes, suite: PacketSuite) {
        guard let cipher = PacketCipher.inUse(for: suite) else {
            preconditionFailure("\(suite) was negotiated, but this machine does not support it")
        }
        self.init(secret, for: cipher)
    }

    deinit {
        sodium_memzero(storage, count)
        storage.deallocate()
    }

    /// A handle for the packet loop, which must keep this object alive.
    package var handle: PacketKeyHandle {
        PacketKeyHandle(storage.assumingMemoryBound(to: packet_key.self))
    }
}

/// An unretained pointer to a ``PacketKey``, for the packet loops.
@frozen public struct PacketKeyHandle: @unchecked Sendable {
    @usableFromInline let key: UnsafePointer<packet_key>

    init(_ key: UnsafePointer<packet_key>) {
        self.key = key
    }

    /// Writes `count` bytes of ciphertext and a 16-byte tag to `output`.
    ///
    /// - Parameters:
    ///   - counter: Never used before under this key.
    ///   - output: `count + 16` bytes that do not overlap `input`.
    @inlinable @inline(__always)
    public func seal(
        counter: UInt64, _ input: UnsafePointer<UInt8>, count: Int,
        to output: UnsafeMutablePointer<UInt8>
    ) {
        key.pointee.seal.unsafelyUnwrapped(key, counter, input, count, output)
    }

    /// Checks the tag at the end of `count` bytes and writes `count - 16` bytes of plaintext.
    /// `output` may be `input`.
    ///
    /// - Returns: Whether the packet is authentic. If not, `output` holds garbage.
    @inlinable @inline(__always)
    public func open(
        counter: UInt64, _ input: UnsafePointer<UInt8>, count: Int,
        to output: UnsafeMutablePointer<UInt8>
    ) -> Bool {
        key.pointee.open.unsafelyUnwrapped(key, counter, input, count, output) == 0
    }
}

extension PacketKey {
    package static let tagCount = Int(PACKET_TAG_BYTES)

    /// Ciphertext and tag of one packet; for control code and tests.
    package func seal(_ plaintext: [UInt8], counter: UInt64) -> [UInt8] {
        let count = plaintext.count
        return [UInt8](unsafeUninitializedCapacity: count + PacketKey.tagCount) {
            buffer, filled in
            guard let output = buffer.baseAddress else { return }
            plaintext.withUnsafeBufferPointer { input in
                handle.seal(
                    counter: counter, input.baseAddress ?? UnsafePointer(output), count: count,
                    to: output)
            }
            filled = count + PacketKey.tagCount
        }
    }

    /// The plaintext, or `nil` when the packet is not authentic.
    package func open(_ sealed: [UInt8], counter: UInt64) -> [UInt8]? {
        guard sealed.count >= PacketKey.tagCount else { return nil }
        let count = sealed.count - PacketKey.tagCount
        var isAuthentic = false
        let plaintext = [UInt8](unsafeUninitializedCapacity: max(count, 1)) { buffer, filled in
            guard let output = buffer.baseAddress else { return }
            sealed.withUnsafeBufferPointer { source in
                guard let start = source.baseAddress else { return }
                isAuthentic = handle.open(
                    counter: counter, start, count: sealed.count, to: output)
            }
            filled = isAuthentic ? count : 0
        }
        return isAuthentic ? plaintext : nil
    }
}

/// Per-thread scratch memory for ciphers.
package enum CipherThread {
    /// Call this before the thread processes packets. Other threads can still encrypt, but more
    /// slowly.
    ///
    /// - Parameter cipher: `nil` selects the ChaCha20-Poly1305 cipher in use. Only that suite needs
    ///   scratch memory.
    package static func start(for cipher: PacketCipher? = nil) {
        let cipher = cipher ?? PacketCipher.inUse(for: .chaCha20Poly1305)
        packet_thread_start(cipher?.functions)
    }

    /// Frees the memory that ``start(for:)`` allocated.
    package static func stop() { packet_thread_stop() }
}
