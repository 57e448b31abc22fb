import Configuration
import Glibc
import MeshBase
import MeshNode
import ProcessSupport
import Storage

/// Reads a configuration file and its drop-in files.
package enum ConfigFiles {
    package static let installedDropIns: String = ConfigFile.dropInDirectory(
        of: InstalledService.configFile)

    /// More than any deployment tool generates.
    private static let dropInLimit: Int = 256

    /// Returns the file at `path`, followed by its drop-in files. Errors are in their `problems`.
    package static func read(_ path: String) -> [ConfigFile] { [file(path)] + dropIns(of: path) }

    /// Returns the `*.yaml` files in the drop-in directory, sorted by name. Hidden files, such as
    /// an editor's locks, are skipped.
    package static func dropIns(of path: String) -> [ConfigFile] {
        let directory = ConfigFile.dropInDirectory(of: path)
        let paths: [String]
        do throws(FileSystemError) {
            paths = try entries(in: directory).filter { $0.hasSuffix(".yaml") }
        } catch {
            return [unreadable(directory, reason: error.reason)]
        }
        guard paths.count <= dropInLimit else {
            return [unreadable(directory, reason: "it has more than \(dropInLimit) files")]
        }
        // Opening a FIFO would block.
        return paths.map {
            isSpecial($0) ? unreadable($0, reason: "it is not a regular file") : file($0)
        }
    }

    /// Describes files in the drop-in directory that look like drop-in files but are not read.
    static func skippedDropIns(of path: String) -> [String] {
        let paths = (try? entries(in: ConfigFile.dropInDirectory(of: path))) ?? []
        return paths.filter { path in
            !path.hasSuffix(".yaml")
                && [".yml", ".yaml", ".conf"].contains { path.lowercased().hasSuffix($0) }
        }
    }

    static func finding(aboutSkipped path: String) -> Diagnostic {
        let stem = path.lastIndex(of: ".").map { String(path[..<$0]) } ?? path
        let (old, new) = (path.printable.shellWord, "\(stem.printable).yaml".shellWord)
        return Diagnostic(
            .configIgnored, "\(path.printable) is not read, because its name does not end in .yaml",
            remedy: Remedy(.shell("mv -n \(old) \(new)")).then(.run(.reload, on: .thisMachine))
                .or(.shell("rm \(old)"), "if you do not need it").then(
                    .run(.reload, on: .thisMachine)))
    }

    /// Returns the configuration file that `path` is a drop-in file of, or else `path`.
    static func owner(of path: String) -> String {
        guard path.hasSuffix(".yaml"), access(path, F_OK) == 0,
            let slash = path.lastIndex(of: "/"), path[..<slash].hasSuffix(".d")
        else { return path }
        let owner = path[..<slash].dropLast() + "yaml"
        return access(String(owner), F_OK) == 0 ? String(owner) : path
    }

    /// Whether `path` is a pipe, a device or a directory, which cannot be read a second time.
    static func isSpecial(_ path: String) -> Bool {
        (try? LinuxFileSystem().status(of: path)).map { $0.kind != .file } ?? false
    }

    static func text(of path: String) throws(ReadFailure) -> String {
        try readSavedText(path, limit: 1 << 20)
    }

    private static func entries(in directory: String) throws(FileSystemError) -> [String] {
        let fileSystem = LinuxFileSystem()
        guard try fileSystem.status(of: directory)?.kind == .directory else { return [] }
        return try fileSystem.names(in: directory).filter { !$0.hasPrefix(".") }
            .map { "\(directory)/\($0)" }
    }

    private static func file(_ path: String) -> ConfigFile {
        do throws(ReadFailure) {
            return ConfigFile(parsing: try text(of: path), path: path)
        } catch {
            return unreadable(path, reason: error.reason)
        }
    }

    private static func unreadable(_ path: String, reason: String) -> ConfigFile {
        var file = ConfigFile(path: path)
        file.problems = [
            ConfigError(
                path: path, message: "cannot be read: \(reason)",
                fix: "fix that error, or remove it"
            )
        ]
        return file
    }
}
