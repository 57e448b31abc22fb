import LinuxIO

/// An entry of the kernel's mount table.
struct Mount {
    /// The path within the mounted file system, or the name of a namespace.
    let source: String
    let path: String

    static var all: [Mount] {
        let table = (try? readFile("/proc/self/mountinfo", limit: 16 << 20)) ?? []
        return table.split(separator: UInt8(ascii: "\n")).compactMap { line in
            let fields = line.split(separator: UInt8(ascii: " ")).dropFirst(3).prefix(2)
                .map(Self.unescaped)
            guard let source = fields.first, let path = fields.last else { return nil }
            return Mount(source: source, path: path)
        }
    }

    /// Whether `path` is a mount point, which cannot be renamed. A link to one can.
    static func exists(at path: String) -> Bool {
        guard let parent = SystemFile.realPath(path.parentPath) else { return false }
        let target = "\(parent)/\(path.fileName)"
        return all.contains { $0.path == target }
    }

    /// The kernel writes white space and backslashes in octal, such as `\040`.
    private static func unescaped(_ field: ArraySlice<UInt8>) -> String {
        var bytes: [UInt8] = []
        var rest = field
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "\\"),
                let escaped = UInt8(String(decoding: rest.prefix(3), as: UTF8.self), radix: 8)
            else {
                bytes.append(byte)
                continue
            }
            bytes.append(escaped)
            rest = rest.dropFirst(3)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
