import LinuxIO
import Storage

extension FileReplacement {
    /// Replaces the file with `text`.
    ///
    /// - Parameter name: the file's name in the error, if that is not its path.
    func write(_ text: String, reportedAs name: String? = nil) throws(SystemCallError) {
        do throws(FileSystemError) {
            try replace(with: Array(text.utf8))
        } catch {
            let failed = error.operation == .rename ? name ?? path : draft
            throw SystemCallError("write \(failed)", code: error.code)
        }
    }
}
