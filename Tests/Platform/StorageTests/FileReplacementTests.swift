import Foundation
import Storage
import Testing

@Suite("Atomic replacement of a host file")
final class FileReplacementTests {
    private let directory: String = NSTemporaryDirectory() + "replace-\(UUID().uuidString)"
    private var path: String { directory + "/file" }

    private struct Interruption: Error {}

    init() throws {
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: false)
        try Data("old".utf8).write(to: URL(fileURLWithPath: path))
    }

    deinit { try? FileManager.default.removeItem(atPath: directory) }

    private func text(_ path: String) throws -> String {
        try String(contentsOfFile: path, encoding: .utf8)
    }

    private func mode() throws -> UInt32? { try LinuxFileSystem().status(of: path)?.mode }

    private func names() throws -> [String] { try LinuxFileSystem().names(in: directory) }

    @Test("The file changes only at the commit, and an exact mode ignores the umask")
    func changesAtCommit() throws {
        let file = FileReplacement(of: path, mode: .exactly(0o666))
        try file.stage(Array("new".utf8))
        #expect(try text(path) == "old")
        try file.commit()
        #expect(try text(path) == "new")
        #expect(try mode() == 0o666)
        #expect(try names() == ["file"])
    }

    @Test("A link at the draft's path neither redirects the content nor widens the mode")
    func leftoverDraft() throws {
        let other = directory + "/other"
        try FileReplacement(of: other, mode: .exactly(0o644)).replace(with: Array("other".utf8))
        let file = FileReplacement(of: path, mode: .atMost(0o600))
        try FileManager.default.createSymbolicLink(atPath: file.draft, withDestinationPath: other)
        try file.replace(with: Array("secret".utf8))
        #expect(try text(other) == "other")
        #expect(try text(path) == "secret")
        #expect(try mode() == 0o600)
    }

    @Test("A failed write or rename keeps the file and leaves no draft")
    func failures() throws {
        #expect(throws: Interruption.self) {
            try FileReplacement(of: self.path, mode: .atMost(0o600))
                .stage(mapError: { $0 as any Error }) { _ in throw Interruption() }
        }
        let folder = directory + "/folder"
        try LinuxFileSystem().makeDirectory(folder, mode: 0o700)
        #expect(throws: FileSystemError.self) {
            try FileReplacement(of: folder, mode: .atMost(0o600)).replace(with: [1])
        }
        #expect(try text(path) == "old")
        #expect(try names() == ["file", "folder"])
    }

    @Test("A copy and a link replace the file")
    func copyAndLink() throws {
        let copy = directory + "/copy"
        try FileReplacement(of: copy, mode: .exactly(0o755)).replace(withCopyOf: path)
        try FileReplacement(of: path, mode: .atMost(0o777)).replace(withLinkTo: "copy")
        #expect(try FileManager.default.destinationOfSymbolicLink(atPath: path) == "copy")
        #expect(try text(copy) == "old")
    }
}
