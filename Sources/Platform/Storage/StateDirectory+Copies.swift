import Cryptography

extension StateDirectory {
    /// Larger than any ``AtomicFile`` that has a copy.
    private static let copyLimit: Int = 1 << 20

    /// Makes each ``AtomicFile`` equal to its copy, as far as the disk allows. An intact file wins,
    /// because earlier releases do not update the copy. A missing file was removed on purpose.
    ///
    /// - Returns: the paths of the files that were damaged.
    package func repairCopies() -> [String] {
        var damaged: [String] = []
        for file in StateFile.allCases where file.recovery == .copied && file != .adminLog {
            let (name, copyName) = (file.rawValue, file.rawValue + StateFile.copySuffix)
            guard (try? holds(name)) == true else { continue }
            var (original, copy) = (intactContent(of: name), intactContent(of: copyName))
            defer {
                zeroize(&original)
                zeroize(&copy)
            }
            guard original != copy else { continue }
            if original.isEmpty {
                damaged.append(path(of: name))
                try? replace(name, with: copy)
            } else {
                try? replace(copyName, with: original)
            }
        }
        return damaged
    }

    /// Writes the copy of a file that has just been replaced. The next start repeats a failed attempt.
    func updateCopy(of name: String) {
        var bytes = intactContent(of: name)
        defer { zeroize(&bytes) }
        if !bytes.isEmpty { try? replace(name + StateFile.copySuffix, with: bytes) }
    }

    /// Empty if the file is missing or damaged.
    private func intactContent(of name: String) -> [UInt8] {
        let bytes = (try? fileSystem.contents(of: path(of: name), limit: Self.copyLimit)) ?? []
        return Frame.isIntact(bytes) ? bytes : []
    }
}
