import FoundationEssentials

/// The saved inputs for each target of `.scripts/fuzz`.
package enum Corpus {
    private static let root = URL(filePath: #filePath).deletingLastPathComponent()
        .deletingLastPathComponent()

    /// Returns the seeds and regression inputs: the files in Corpus/PART.
    package static func seeds(of part: String) throws -> [[UInt8]] {
        let directory = root.appending(path: "Corpus/\(part)")
        return try FileManager.default.contentsOfDirectory(atPath: directory.path).sorted().map {
            Array(try Data(contentsOf: directory.appending(path: $0)))
        }
    }

    /// Returns inputs that reproduce the coverage of the long runs: the base64 lines in Found/PART.
    package static func found(for part: String) throws -> [[UInt8]] {
        try Data(contentsOf: root.appending(path: "Found/\(part)")).split(separator: 10).map {
            guard let input = Data(base64Encoded: $0) else {
                throw CocoaError(.fileReadCorruptFile)
            }
            return Array(input)
        }
    }
}
