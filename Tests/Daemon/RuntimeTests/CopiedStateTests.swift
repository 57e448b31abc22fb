import Cryptography
import Foundation
import MeshBase
import MeshNode
import Runtime
import Storage
import Testing

@Suite("A state directory that is a copy")
struct CopiedStateTests {
    private func withDirectory(_ body: (StateDirectory) throws -> Void) throws {
        let path = NSTemporaryDirectory() + "copied-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try body(try StateDirectory(StateLocation(path: path)))
    }

    @Test("The identity is renamed, other files stay, and the node gets new keys")
    func moveAside() throws {
        try withDirectory { directory in
            let copied = try NodeStore(directory).identity().node
            let keys = FileManager.default.contents(atPath: directory.path(of: "identity"))
            try Data("secret".utf8).write(to: URL(filePath: directory.path(of: "token")))
            try CopiedState.mark(cloneHostname: "gamma", in: directory)
            #expect(try CopiedState.isPending(in: directory))

            let backup = try CopiedState.moveAside(in: directory)
            #expect(try !CopiedState.isPending(in: directory))
            #expect(FileManager.default.contents(atPath: "\(backup)/identity") == keys)
            #expect(try directory.holds("token"))
            #expect(CopiedState.takenHostnames(in: directory) == ["gamma"])
            let store = try NodeStore(directory)
            #expect(try store.identity().node != copied)
            #expect(!store.hasLostVotes)
        }
    }

    @Test("An interrupted move is completed, and a second one keeps the first backup")
    func interruptedMove() throws {
        try withDirectory { directory in
            var backups: [String] = []
            for _ in 1...2 {
                _ = try NodeStore(directory).identity()
                try CopiedState.mark(cloneHostname: "gamma", in: directory)
                try FileManager.default.moveItem(
                    atPath: directory.path(of: "founding"),
                    toPath: directory.path(of: "copied.pending/founding"))
                backups.append(try CopiedState.moveAside(in: directory))
            }
            #expect(Set(backups).count == 2)
            for backup in backups {
                let names = try FileManager.default.contentsOfDirectory(atPath: backup)
                #expect(Set(names).isSuperset(of: ["founding", "identity", "ledger"]))
            }
        }
    }

    @Test("A change of hardware is reported once and leaves the identity alone")
    func otherHardware() throws {
        try withDirectory { directory in
            let node = try NodeStore(directory).identity().node
            let changes = [sha256([1]), sha256([1]), sha256([2]), sha256([2])].map {
                HardwareFingerprint.record($0, in: directory)
            }
            #expect(changes == [false, false, true, false])
            #expect(try NodeStore(directory).identity().node == node)
        }
    }
}
