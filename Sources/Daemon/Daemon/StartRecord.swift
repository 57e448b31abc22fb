import FoundationEssentials
import Glibc
import LinuxIO
import Operations
import ProcessSupport

/// The file in which the installed service leaves why it failed, for `doctor`. Only a start that
/// succeeds clears it, so the cause stays readable while the service manager retries.
package final class StartRecord: Sendable {
    /// Opened early, because the sandbox cannot open the path.
    private let descriptor: Int32

    /// Returns `nil` if the file cannot be written, as for any user but root.
    package init?(path: String = InstalledService.failureFile) {
        descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
        guard descriptor >= 0 else { return nil }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    package func clear() { ftruncate(descriptor, 0) }

    package func note(_ error: any Error) {
        guard let data = try? JSONEncoder().encode(StartFailure.all(in: error)) else { return }
        clear()
        pwrite(descriptor, Array(data), data.count, 0)
    }

    package static func failures(at path: String = InstalledService.failureFile) -> [StartFailure] {
        let bytes = (try? readFile(path, limit: 1 << 20)) ?? []
        return (try? JSONDecoder().decode([StartFailure].self, from: Data(bytes))) ?? []
    }
}
