import Foundation
import Synchronization

/// Reads the project's files.
enum SourceTree {
    /// The directory of Package.swift.
    static let root: URL = {
        var url = URL(fileURLWithPath: #filePath).resolvingSymlinksInPath()
        for _ in 0..<3 { url.deleteLastPathComponent() }
        return url
    }()

    /// The files below `folder`, sorted, as paths below the root.
    static func files(in folder: String, suffixes: [String]) -> [String] {
        let base = root.appendingPathComponent(folder)
        guard let found = FileManager.default.enumerator(atPath: base.path) else { return [] }
        return found.compactMap { $0 as? String }
            .filter { path in
                suffixes.contains { path.hasSuffix($0) } && !path.contains(".build/")
            }
            .map { "\(folder)/\($0)" }
            .sorted()
    }

    static func text(_ path: String) throws -> String {
        try String(contentsOf: root.appendingPathComponent(path), encoding: .utf8)
    }

    /// Uses the C library, because generic collection code is slow in an unoptimized module.
    static func lines(_ path: String) throws -> [String] {
        let copy = strdup(try text(path))
        defer { free(copy) }
        var (rest, lines) = (copy, [String]())
        while let line = strsep(&rest, "\n") { lines.append(String(cString: line)) }
        return lines
    }

    /// The group of each target: `Base` for Sources/Base/MeshBase.
    static let groups: [String: String] = {
        let pairs = children(of: "Sources").flatMap { group in
            children(of: "Sources/\(group)").map { ($0, group) }
        }
        return Dictionary(uniqueKeysWithValues: pairs)
    }()

    /// The targets below Sources, sorted.
    static var targets: [String] { groups.keys.sorted() }

    static func folder(of target: String) -> String {
        "Sources/\(groups[target] ?? "")/\(target)"
    }

    private static func children(of folder: String) -> [String] {
        let names = try? FileManager.default.contentsOfDirectory(
            atPath: root.appendingPathComponent(folder).path)
        return (names ?? []).filter { !$0.hasPrefix(".") }
    }

    /// Every import below `folder`: the module's name and its location.
    static func imports(in folder: String) throws -> [(module: String, location: String)] {
        var result: [(String, String)] = []
        for path in files(in: folder, suffixes: [".swift"]) {
            for (number, line) in try code(path).enumerated() where strstr(line, "import") != nil {
                let words = line.split(separator: " ")
                guard let keyword = words.firstIndex(of: "import"), keyword < 3,
                    words[..<keyword].allSatisfy({
                        $0.hasPrefix("@")
                            || ["internal", "package", "public", "private"].contains($0)
                    })
                else { continue }
                var rest = words[(keyword + 1)...]
                if let kind = rest.first, ["struct", "class", "enum", "func"].contains(kind) {
                    rest = rest.dropFirst()
                }
                guard let module = rest.first?.split(separator: ".").first else { continue }
                result.append((String(module), "\(path):\(number + 1)"))
            }
        }
        return result
    }

    private static let codeCache: Mutex<[String: [String]]> = Mutex([:])

    /// The code of a file, line by line, with comments and the contents of literals blanked.
    static func code(_ path: String) throws -> [String] {
        if let cached = codeCache.withLock({ $0[path] }) { return cached }
        let lines = try lines(path).map { line in
            guard strpbrk(line, "/\"") != nil else { return line }
            var result = ""
            var isLiteral = false
            var previous: Character = " "
            for character in line {
                if character == "/", previous == "/", !isLiteral { break }
                if character == "\"", previous != "\\" { isLiteral.toggle() }
                if !isLiteral { result.append(character) }
                previous = character
            }
            return result
        }
        codeCache.withLock { $0[path] = lines }
        return lines
    }

    /// Runs a program in the root directory, and returns its exit code and output.
    static func output(of arguments: [String]) throws -> (code: Int32, text: String) {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.currentDirectoryURL = root
        process.arguments = arguments
        let pipe = Pipe()
        process.standardError = pipe
        process.standardOutput = pipe
        try process.run()
        let output = pipe.fileHandleForReading.readDataToEndOfFile()
        process.waitUntilExit()
        return (process.terminationStatus, String(decoding: output, as: UTF8.self))
    }
}
