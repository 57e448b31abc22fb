/// The `options` file: the values that `set` stored. Releases without `set` never open it.
///
/// The payload is UTF-8 with one line per option: its name, and each value after a tab. Names and
/// values contain no control characters.
package enum OptionsFile {
    package static let name: String = "options"
    private static let kind = FileKind(tag: "EVop", version: 1)
    private static let historyName: String = "option-history"
    private static let historyKind = FileKind(tag: "EVoh", version: 1)
    /// In bytes, like a configuration file.
    private static let limit: Int = 65_536

    package static func file(in directory: StateDirectory) -> AtomicFile {
        AtomicFile(name: name, kind: kind, limit: limit, in: directory)
    }

    /// The authors and the last working values of options, as JSON. It is a file of its own, so that
    /// earlier releases can still read the values.
    package static func history(in directory: StateDirectory) -> AtomicFile {
        AtomicFile(name: historyName, kind: historyKind, limit: 8 * limit, in: directory)
    }

    /// Reads the history without locking the state directory.
    package static func loadHistory(inDirectory path: String) throws(StorageError) -> [UInt8]? {
        try AtomicFile.load(
            "\(path)/\(historyName)", kind: historyKind, limit: 8 * limit, LinuxFileSystem())?
            .payload
    }

    package static func payload(_ values: [String: [String]]) -> [UInt8] {
        let lines = values.map { ([$0.key] + $0.value).joined(separator: "\t") + "\n" }
        return Array(lines.sorted().joined().utf8)
    }

    /// Reads the values without locking the state directory. A missing file has none.
    package static func load(
        inDirectory path: String, fileSystem: any FileSystem = LinuxFileSystem()
    ) throws(StorageError) -> [String: [String]] {
        let stored = try AtomicFile.load("\(path)/\(name)", kind: kind, limit: limit, fileSystem)
        var values: [String: [String]] = [:]
        for line in (stored?.payload ?? []).split(separator: UInt8(ascii: "\n")) {
            let fields = line.split(separator: UInt8(ascii: "\t"), omittingEmptySubsequences: false)
                .map { String(decoding: $0, as: UTF8.self) }
            if let name = fields.first { values[name] = Array(fields.dropFirst()) }
        }
        return values
    }
}
