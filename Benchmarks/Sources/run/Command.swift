import Foundation

struct Failure: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) {
        self.description = description
    }
}

/// The result of a process that has exited.
struct CommandResult {
    let status: Int32
    let output: String
}

/// Set by the signal handler and checked between commands.
nonisolated(unsafe) var isInterrupted = false

/// Sleeps, unless a signal interrupts the run.
func pause(seconds: Double) throws {
    let end = Date() + seconds
    while end.timeIntervalSinceNow > 0 {
        if isInterrupted { throw Failure("interrupted") }
        Thread.sleep(forTimeInterval: min(1, end.timeIntervalSinceNow))
    }
}

/// Runs a command to completion. The output includes standard error.
@discardableResult
func execute(_ words: [String], mayFail: Bool = false) throws -> CommandResult {
    let process = Process()
    process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
    process.arguments = words
    let pipe = Pipe()
    process.standardOutput = pipe
    process.standardError = pipe
    try process.run()
    let data = pipe.fileHandleForReading.readDataToEndOfFile()
    process.waitUntilExit()
    let output = String(decoding: data, as: UTF8.self)
    if isInterrupted { throw Failure("interrupted") }
    if process.terminationStatus != 0, !mayFail {
        throw Failure("\(words.joined(separator: " ")): \(output)")
    }
    return CommandResult(status: process.terminationStatus, output: output)
}

/// Starts a background process and redirects its output to `log`.
func launch(_ words: [String], log: String, environment: [String: String] = [:]) throws -> Process {
    let process = Process()
    process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
    process.arguments = words
    process.environment = ProcessInfo.processInfo.environment.merging(environment) { $1 }
    _ = FileManager.default.createFile(atPath: log, contents: nil)
    guard let file = FileHandle(forWritingAtPath: log) else { throw Failure("cannot write \(log)") }
    process.standardOutput = file
    process.standardError = file
    try process.run()
    return process
}
