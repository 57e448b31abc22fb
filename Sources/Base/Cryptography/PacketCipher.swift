import CPacketCipher
import Synchronization

/// The packet encryption of a session, agreed in its handshake.
package enum PacketSuite: UInt8, Hashable, Sendable, CaseIterable {
    case chaCha20Poly1305 = 0
    case aes256GCM = 1
}

extension PacketSuite {
    /// Whether this machine runs the suite in constant time; AES needs instructions made for it.
    package var isAvailable: Bool { PacketCipher.inUse(for: self) != nil }

    fileprivate var kind: packet_suite {
        switch self {
        case .chaCha20Poly1305: PACKET_CHACHA20_POLY1305
        case .aes256GCM: PACKET_AES_256_GCM
        }
    }
}

/// A library that implements the packet suites, by the name that people give it.
package enum CipherLibrary: String, Hashable, Sendable, CaseIterable {
    /// Intel's Multi-Buffer library, opened at run time where it exists.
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

/// One packet suite as one library does it.
package struct PacketCipher: @unchecked Sendable {
    let functions: UnsafePointer<packet_cipher>

    /// - Parameter functions: live as long as the process.
    package init(_ functions: UnsafePointer<packet_cipher>) {
        self.functions = functions
    }

    /// `nil` when this machine lacks the library, or what the suite needs.
    package init?(_ suite: PacketSuite, by library: CipherLibrary) {
        guard let found = packet_cipher_find(library.kind, suite.kind) else { return nil }
        functions = found
    }
}

extension PacketCipher {
    /// What new keys of each suite are made for: 0 for the usual library, ``none`` for no library,
    /// or the address of a cipher's functions. Keys that exist stay as they are, and every library
    /// makes the same bytes, so this decides about speed only.
    private struct Selection: ~Copyable {
        let chaCha20Poly1305 = Atomic<UInt>(0)
        let aes256GCM = Atomic<UInt>(0)
    }

    private static let selection = Selection()
    private static let none: UInt = 1

    /// Makes new keys of the suite for `cipher`; `nil` makes the suite unavailable.
    package static func use(_ cipher: PacketCipher?, for suite: PacketSuite) {
        let address = cipher.map { UInt(bitPattern: $0.functions) } ?? none
        switch suite {
        case .chaCha20Poly1305: selection.chaCha20Poly1305.store(address, ordering: .releasing)
        case .aes256GCM: selection.aes256GCM.store(address, ordering: .releasing)
        }
    }

    /// What new keys of the suite are made for; `nil` when the suite is unavailable.
    package static func inUse(for suite: PacketSuite) -> PacketCipher? {
        let address =
            switch suite {
            case .chaCha20Poly1305: selection.chaCha20Poly1305.load(ordering: .acquiring)
            case .aes256GCM: selection.aes256GCM.load(ordering: .acquiring)
            }
        if address == 0 { return usual[suite] }
        return address == none ? nil : UnsafePointer(bitPattern: address).map(PacketCipher.init)
    }

    /// Before anybody measures: the simulator and most tests never do.
    private static let usual: [PacketSuite: PacketCipher] = {
        var usual: [PacketSuite: PacketCipher] = [:]
        for suite in PacketSuite.allCases {
            usual[suite] = [.boringSSL, .libsodium].lazy
                .compactMap { PacketCipher(suite, by: $0) }.first { $0.passesSelfTest(suite) }
        }
        return usual
    }()
}
