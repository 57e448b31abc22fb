import CPacketCipher
import Synchronization

/// The AEAD that encrypts a session's packets, negotiated in the handshake.
package enum PacketSuite: UInt8, Hashable, Sendable, CaseIterable {
    case chaCha20Poly1305 = 0
    case aes256GCM = 1
}

extension PacketSuite {
    /// Whether this machine runs the suite in constant time. AES requires hardware support.
    package var isAvailable: Bool { PacketCipher.inUse(for: self) != nil }

    fileprivate var kind: packet_suite {
        switch self {
        case .chaCha20Poly1305: PACKET_CHACHA20_POLY1305
        case .aes256GCM: PACKET_AES_256_GCM
        }
    }
}

/// A library that implements the packet suites. The raw value is its user-facing name.
package enum CipherLibrary: String, Hashable, Sendable, CaseIterable {
    /// Intel's Multi-Buffer library, loaded at run time if installed.
    case ipsecMB = "ipsec-mb"
    /// Part of swift-crypto; with assembly for x86-64 and ARM.
    case boringSSL = "boringssl"
    /// Portable, and the slowest everywhere.
    case libsodium

    fileprivate var kind: packet_library {
        switch self {
        case .ipsecMB: PACKET_IPSEC_MB
        case .boringSSL: PACKET_BORINGSSL
        case .libsodium: PACKET_SODIUM
        }
    }
}

/// One library's implementation of a packet suite.
package struct PacketCipher: @unchecked Sendable {
    let functions: UnsafePointer<packet_cipher>

    /// - Parameter functions: Must stay valid for the lifetime of the process.
    package init(_ functions: UnsafePointer<packet_cipher>) {
        self.functions = functions
    }

    /// Returns `nil` if this machine lacks the library or does not support the suite.
    package init?(_ suite: PacketSuite, by library: CipherLibrary) {
        guard let found = packet_cipher_find(library.kind, suite.kind) else { return nil }
        functions = found
    }
}

extension PacketCipher {
    /// The cipher for new keys of each suite: 0 for the default, ``none`` for no cipher, or the
    /// address of a function table. Existing keys are unaffected, and all libraries produce the
    /// same output, so the selection only affects speed.
    private struct Selection: ~Copyable {
        let chaCha20Poly1305 = Atomic<UInt>(0)
        let aes256GCM = Atomic<UInt>(0)
    }

    private static let selection = Selection()
    private static let none: UInt = 1

    /// Selects `cipher` for new keys of the suite. `nil` disables the suite.
    package static func use(_ cipher: PacketCipher?, for suite: PacketSuite) {
        let address = cipher.map { UInt(bitPattern: $0.functions) } ?? none
        switch suite {
        case .chaCha20Poly1305: selection.chaCha20Poly1305.store(address, ordering: .releasing)
        case .aes256GCM: selection.aes256GCM.store(address, ordering: .releasing)
        }
    }

    /// Returns the cipher for new keys of the suite, or `nil` if the suite is unavailable.
    package static func inUse(for suite: PacketSuite) -> PacketCipher? {
        let address =
            switch suite {
            case .chaCha20Poly1305: selection.chaCha20Poly1305.load(ordering: .acquiring)
            case .aes256GCM: selection.aes256GCM.load(ordering: .acquiring)
            }
        if address == 0 { return defaultCiphers[suite] }
        return address == none ? nil : UnsafePointer(bitPattern: address).map(PacketCipher.init)
    }

    /// The defaults until a benchmark selects a cipher. The simulator and most tests never run one.
    private static let defaultCiphers: [PacketSuite: PacketCipher] = {
        var defaultCiphers: [PacketSuite: PacketCipher] = [:]
        for suite in PacketSuite.allCases {
            defaultCiphers[suite] = [.boringSSL, .libsodium].lazy
                .compactMap { PacketCipher(suite, by: $0) }.first { $0.passesSelfTest(suite) }
        }
        return defaultCiphers
    }()
}
