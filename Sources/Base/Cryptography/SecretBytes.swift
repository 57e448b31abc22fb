import CSodium
import MeshBase
import Synchronization

/// A 32-byte secret in memory that libsodium excludes from swap and core dumps. Zeroed when the
/// last reference is released.
///
/// It is a class so that copying a value that owns a key never copies the key. Its description is
/// redacted.
public final class SecretBytes: @unchecked Sendable, CustomStringConvertible,
    CustomReflectable
{
    private let storage: UnsafeMutableRawPointer
    package static let count = 32

    /// Copies exactly 32 bytes. The caller must zero the original.
    package init(copying bytes: some Collection<UInt8>) {
        precondition(bytes.count == SecretBytes.count, "a secret has 32 bytes")
        storage = SecretArena.shared.take()
        storage.withMemoryRebound(to: UInt8.self, capacity: SecretBytes.count) { target in
            let target = UnsafeMutableBufferPointer(start: target, count: SecretBytes.count)
            _ = target.update(fromContentsOf: bytes)
        }
    }

    package convenience init(_ bytes: Bytes32) {
        self.init(copying: bytes.bytes)
    }

    deinit {
        SecretArena.shared.releaseSlot(storage)
    }

    /// Calls `body` with a pointer to the bytes. The pointer must not outlive the call.
    public func withBytes<Result>(_ body: (UnsafePointer<UInt8>) -> Result) -> Result {
        storage.withMemoryRebound(to: UInt8.self, capacity: SecretBytes.count) { body($0) }
    }

    /// A copy for the few places that must write the secret to a 0600 file.
    package func exposedCopy() -> [UInt8] {
        withBytes { Array(UnsafeBufferPointer(start: $0, count: SecretBytes.count)) }
    }

    public var description: String { "SecretBytes(redacted)" }
    public var customMirror: Mirror { Mirror(self, children: [:]) }
}

/// Initializes libsodium so that it selects its optimized implementations instead of the portable
/// ones.
package func startSodium() {
    _ = sodiumStarted
}

private let sodiumStarted: Void = {
    precondition(sodium_init() >= 0, "cannot initialize libsodium")
}()

/// Zeroes `bytes` in a way that the optimizer cannot remove.
package func zeroize(_ bytes: inout [UInt8]) {
    bytes.withUnsafeMutableBytes { sodium_memzero($0.baseAddress, $0.count) }
}

/// Compares in time that depends on the length only; unequal lengths are unequal.
package func constantTimeEquals(_ first: [UInt8], _ second: [UInt8]) -> Bool {
    guard first.count == second.count else { return false }
    return sodium_memcmp(first, second, first.count) == 0
}

/// Allocates 32-byte slots of locked memory.
///
/// One `sodium_malloc` per key costs four system calls (29 us measured) and four memory mappings. A
/// thousand live sessions would reach the kernel's mapping limit and exceed the usual locked-memory
/// limit. Shared regions are still locked and surrounded by guard pages, but have no guard pages
/// between keys.
private final class SecretArena: Sendable {
    static let shared = SecretArena()
    /// Slots per region (16 KiB).
    private static let slots = 512

    private struct FreeSlots: @unchecked Sendable {
        var pointers: [UnsafeMutableRawPointer] = []
    }

    private let free = Mutex(FreeSlots())

    func take() -> UnsafeMutableRawPointer {
        free.withLock { list in
            if let pointer = list.pointers.popLast() { return pointer }
            startSodium()
            guard let region = sodium_malloc(SecretArena.slots * SecretBytes.count) else {
                preconditionFailure("cannot allocate locked memory for keys")
            }
            for index in 1..<SecretArena.slots {
                list.pointers.append(region + index * SecretBytes.count)
            }
            return region
        }
    }

    func releaseSlot(_ pointer: UnsafeMutableRawPointer) {
        sodium_memzero(pointer, SecretBytes.count)
        free.withLock { $0.pointers.append(pointer) }
    }
}
