import Glibc
import ProcessSupport

func save(_ lines: [String], to file: String) throws {
    let handle = open(file, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o644)
    guard handle >= 0 else { throw unwritable(file, option: "--log") }
    writeLine(lines.joined(separator: "\n"), to: handle)
    close(handle)
}

func contents(of file: String, option: String) throws -> String {
    // The log of a long run is several megabytes.
    String(decoding: try readFile(file, limit: 1 << 28, option: option), as: UTF8.self)
}

func unwritable(_ file: String, option: String) -> CommandFailure {
    .usageError(option, "cannot write \(file)", fix: "specify a file in a writable directory")
}
