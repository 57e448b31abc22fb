import Glibc
import LinuxIO
import Storage

/// Writes small files that other programs may read at any moment, and that must survive a power cut.
/// A file that already has the content is not touched.
enum DurableFile {
    /// Renames a new file over `path`, or over the target of that link. It keeps the mode, and a new
    /// file is world-readable.
    static func replace(_ path: String, with text: String) throws(SystemCallError) {
        guard SystemFile.text(path) != text else { return }
        let target = SystemFile.realPath(path) ?? path
        var status = stat()
        let mode = stat(target, &status) == 0 ? status.st_mode & 0o7777 : 0o644
        try FileReplacement(of: target, mode: .exactly(mode), sync: .attempted)
            .write(text, reportedAs: path)
    }

    /// Keeps the inode. A reader never finds the file empty, or with a remnant of the previous text.
    static func overwrite(_ path: String, with text: String) throws(SystemCallError) {
        let previous = SystemFile.text(path) ?? ""
        guard previous != text else { return }
        let descriptor = open(path, O_WRONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw SystemCallError("write \(path)") }
        defer { close(descriptor) }
        let padding = max(0, previous.utf8.count - text.utf8.count)
        let bytes = Array(text.utf8) + repeatElement(UInt8(ascii: "\n"), count: padding)
        guard write(descriptor, bytes, bytes.count) == bytes.count,
            ftruncate(descriptor, text.utf8.count) == 0
        else { throw SystemCallError("write \(path)") }
        fsync(descriptor)
    }
}
