import Glibc

/// Prepares standard output for a secret. If it is a file, which the shell has created with the
/// user's umask, only its owner keeps access.
///
/// - Throws: if other users can open the file, and it belongs to another user.
package func makeOutputPrivate() throws(CommandFailure) {
    var file = stat()
    guard fstat(STDOUT_FILENO, &file) == 0, file.st_mode & S_IFMT == S_IFREG,
        file.st_mode & 0o077 != 0, fchmod(STDOUT_FILENO, file.st_mode & 0o700) != 0
    else { return }
    guard [0, file.st_uid].contains(geteuid()) else {
        throw .refused(
            "this command prints a secret, and other users can open the file that would receive it",
            fix: "redirect the output to a file that you own")
    }
    // FAT, as on most USB sticks, has no permissions.
    printError("warning: this file system cannot keep the secret private from other users")
}
