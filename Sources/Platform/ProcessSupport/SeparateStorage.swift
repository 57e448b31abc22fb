import Glibc
import Storage

/// Whether the content of `path` would outlive this machine's system disk: it comes from a pipe, or
/// from a durable file system that holds none of the system's directories and none of `others`.
package func isOnSeparateStorage(_ path: String, besides others: [String]) -> Bool {
    var file = stat()
    guard stat(path, &file) == 0 else { return false }
    guard file.st_mode & S_IFMT == S_IFREG else { return true }
    let system = ["/", "/etc", "/home", "/root", "/tmp", "/usr/local", "/var", "/var/lib"]
    let isShared = (system + others).contains {
        var directory = stat()
        return stat($0, &directory) == 0 && directory.st_dev == file.st_dev
    }
    return !isShared && (try? LinuxFileSystem().isDurable(at: path)) == true
}
