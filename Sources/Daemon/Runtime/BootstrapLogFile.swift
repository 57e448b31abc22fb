import LinuxIO
import MeshNode

/// The bootstrap log file (docs/development/protocols/founding-log.md).
///
/// It covers one run of the node, because a replay must start at the beginning. A full disk or a
/// full log stops only the logging.
struct BootstrapLogFile {
    private var file: BoundedTextFile?

    /// In bytes. Five nodes need 2 MB to bootstrap, and each server then needs about 4 MB a day.
    static let limit = 64 << 20
    private static let lastLine = "full\n"

    init() {}

    init(_ path: String, descriptor: Int32) {
        file = BoundedTextFile(path, descriptor: descriptor, limit: BootstrapLogFile.limit)
    }

    /// - Returns: the reason, if this call stopped the logging.
    mutating func append(_ lines: String) -> String? {
        guard let open = file else { return nil }
        do throws(SystemCallError) {
            if try open.append(lines) { return nil }
            _ = try open.append(BootstrapLogFile.lastLine)
            file = nil
            return "\(open.path) is full"
        } catch {
            file = nil
            return "\(error)"
        }
    }
}
