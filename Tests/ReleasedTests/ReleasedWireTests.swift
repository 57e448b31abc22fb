import Foundation
import MeshBase
import Testing

/// The exact wire format of commit 5bc42f9. Released/messages.txt has one line per message, with
/// its name and its bytes.
@Suite("Wire compatibility with release 5bc42f9")
struct ReleasedWireTests {
    private static let lines: [String: [UInt8]] = {
        let lines = (try? ReleasedFiles.text("messages.txt"))?.split(separator: "\n") ?? []
        return Dictionary(
            uniqueKeysWithValues: lines.compactMap { line in
                line.lastIndex(of: " ").map { space in
                    (
                        String(line[..<space]),
                        [UInt8](hex: line[line.index(after: space)...]) ?? []
                    )
                }
            })
    }()

    @Test("Every message encodes to the release's bytes and decodes from them")
    func messages() {
        #expect(Self.lines.count == ReleasedMessages.all.count)
        for message in ReleasedMessages.all {
            let bytes = Self.lines[message.name] ?? []
            #expect(message.encoded.hex == bytes.hex, "\(message.name) is written otherwise")
            #expect(message.isRead(bytes), "\(message.name) is read otherwise")
        }
    }

    @Test("Trailing fields are skipped in extensible messages and rejected in the others")
    func laterFields() {
        for message in ReleasedMessages.all where !message.name.hasPrefix("founding") {
            let isRead = message.isRead(message.encoded + [0xAA, 0xCD, 0xEF])
            #expect(isRead == message.isExtensible, "\(message.name)")
        }
    }
}

/// The fixture files that the release generated.
enum ReleasedFiles {
    static let directory = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .appendingPathComponent("Released")

    static func text(_ name: String) throws -> String {
        try String(contentsOf: directory.appendingPathComponent(name), encoding: .utf8)
    }
}
