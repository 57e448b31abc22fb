import ClusterModel
import Glibc
import LinuxIO
import MeshBase

/// Keeps root from running or loading a file that the node's unprivileged process could have
/// written. It examines open files, because a path can lead to another file at any time.
package struct InputFilePolicy: Sendable {
    private let user: UInt32
    private let group: UInt32
    private let sharedFiles: [String]

    /// - Parameter sharedFiles: the files for which the process gets a descriptor from root.
    package init(user: UInt32, group: UInt32, sharedFiles: [String]) {
        (self.user, self.group, self.sharedFiles) = (user, group, sharedFiles)
    }

    /// - Parameter path: the file's name in the error.
    package func check(_ descriptor: Int32, path: String) throws(HostFailure) {
        guard isWritable(descriptor) else { return }
        throw HostFailure(
            "\(path) could have been written by the node's unprivileged process; use a copy "
                + "that only root can write, outside the state directory")
    }

    private func isWritable(_ descriptor: Int32) -> Bool {
        var file = stat()
        guard let target = SystemFile.linkTarget("/proc/self/fd/\(descriptor)"),
            fstat(descriptor, &file) == 0
        else { return true }
        let name = target.fileName
        // The process writes the backups that it fetches.
        if target.parentPath.fileName == BackupPaths.directory, BackupPaths.isName(name.utf8) {
            return true
        }
        // With an ACL, the group's bits are the mask for every user and group that it lists.
        let isGroupOpen = file.st_gid == group || Self.hasACL(descriptor)
        if file.st_uid == user || file.st_mode & (isGroupOpen ? 0o022 : 0o002) != 0 { return true }
        // The process can have a shared file deleted, renamed to another one, or moved to a backup
        // directory, and can reach it through /proc afterward.
        return file.st_nlink == 0
            || sharedFiles.contains { path in
                var other = stat()
                return path.fileName == name
                    || stat(path, &other) == 0
                        && (other.st_dev, other.st_ino) == (file.st_dev, file.st_ino)
            }
    }

    private static func hasACL(_ descriptor: Int32) -> Bool {
        SystemFile.hasAttribute("system.posix_acl_access", at: "/proc/self/fd/\(descriptor)")
    }
}
