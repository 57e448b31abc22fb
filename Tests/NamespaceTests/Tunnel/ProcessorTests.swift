// Requires qemu-user: qemu-x86_64 emulates an older CPU.

import Foundation
import Testing

#if arch(x86_64)
    extension MeshTests {
        @Suite("Older CPUs")
        struct ProcessorTests {
            /// Small edge machines lack AES instructions, as does Intel's Nehalem. Intel's library
            /// cannot be used without them.
            @Test("A node without AES instructions, or with --aes off, uses ChaCha20-Poly1305")
            func negotiatesChaCha20WithoutAES() async throws {
                try Lab.requireTool("qemu-x86_64", package: "qemu-user")
                try await withMesh { mesh in
                    let machines = try await mesh.lan(["anna", "bert", "olga"])
                    let (anna, bert, olga) = (machines[0], machines[1], machines[2])
                    _ = try await anna.up()
                    let daemon = try await bert.up()
                    let emulated = try olga.host.start(
                        ["qemu-x86_64", "-cpu", "Nehalem"] + olga.upCommand)
                    try await olga.answers(emulated)
                    for peer in [anna, bert] {
                        try await olga.reaches(peer, within: .seconds(60))
                        try await peer.reaches(olga, within: .seconds(60))
                        #expect(try await peer.suite(with: olga) == "chacha20-poly1305")
                        #expect(try await olga.suite(with: peer) == "chacha20-poly1305")
                    }
                    try await anna.reaches(bert)
                    #expect(try await anna.suite(with: bert) == "aes-256-gcm")

                    // The option has the same effect, also on a peer that has used AES before.
                    daemon.send(SIGTERM)
                    #expect(try await daemon.end(within: waitLimit) == 0)
                    _ = try await bert.up(["--aes", "off"])
                    try await anna.reaches(bert, within: .seconds(60))
                    #expect(try await anna.suite(with: bert) == "chacha20-poly1305")
                }
            }
        }
    }

    extension MeshMachine {
        fileprivate func suite(with peer: MeshMachine) async throws -> String? {
            try await status().peers.first { $0.hostname == peer.name }?.suite
        }
    }
#endif
