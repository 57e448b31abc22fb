import Foundation
import LinuxIO
import Prerequisites
import Testing

@inline(never) private func readPastTheEnd(of values: [Int]) -> Int { values[values.count] }

@inline(never) private func recurseWithoutEnd(_ depth: Int) -> Int {
    depth < 0 ? 0 : recurseWithoutEnd(depth + 1) ^ recurseWithoutEnd(depth + 2)
}

@inline(never) private func callFunction(at address: Int) -> Int {
    unsafeBitCast(address, to: (@convention(c) () -> Int).self)() + 1
}

/// Calls `body` with `depth` more frames on the stack.
@inline(never) private func descend(_ depth: Int, then body: () -> Int) -> Int {
    depth == 0 ? body() : descend(depth - 1, then: body) / depth
}

private final class TrapOnRelease {
    deinit { exit(Int32(readPastTheEnd(of: [1]))) }

    @inline(never) static func makeArray() -> [TrapOnRelease] { [TrapOnRelease()] }
}

@inline(never) private func outermostCaller(_ body: () -> Int) -> Int { body() + 1 }

private func crashOnWorkerThread(_ body: @escaping @Sendable () -> Int) throws {
    CrashLog.install()
    try WorkerThread(name: "evpn-\"test\"") { exit(Int32(truncatingIfNeeded: body())) }.join()
}

/// Each test crashes a child process.
@Suite("The crash log", .needs("readelf", "llvm-symbolizer"))
struct CrashLogTests {
    @Test("A trap on a worker thread is logged, and resolves to its function")
    func trapResolvesToItsFunction() async throws {
        let result = await #expect(
            processExitsWith: .failure, observing: [\.standardErrorContent]
        ) {
            try crashOnWorkerThread { readPastTheEnd(of: [1]) }
        }
        let log = String(decoding: try #require(result).standardErrorContent, as: UTF8.self)
        #expect(log.contains("critical: edgevpn-swift crashed: SIG"), "\(log)")
        let (status, names) = try symbolize(log)
        #expect(status == 0 && names.contains("readPastTheEnd"), "\(names)")

        let foreign = try symbolize(log.replacing("build ID ", with: "build ID 00"))
        #expect(foreign.status == 1 && !foreign.output.contains("readPastTheEnd"))
    }

    @Test("A stack overflow is logged as JSON with the current time")
    func stackOverflowIsLoggedAsJSON() async throws {
        let result = await #expect(
            processExitsWith: .signal(SIGSEGV), observing: [\.standardErrorContent]
        ) {
            CrashLog.setFormat(isJSON: true, isJournal: false)
            try crashOnWorkerThread { recurseWithoutEnd(0) }
        }
        let log = Data(try #require(result).standardErrorContent)
        let record = try JSONDecoder().decode([String: String].self, from: log)
        #expect(record["level"] == "critical")
        let time = try Date.ISO8601FormatStyle(includingFractionalSeconds: true)
            .parse(record["time"] ?? "")
        #expect(abs(time.timeIntervalSinceNow) < 3_600)
        #expect(try symbolize(record["message"] ?? "").output.contains("recurseWithoutEnd"))
    }

    @Test("A call through a bad pointer resolves to its caller")
    func badCallResolvesToItsCaller() async throws {
        let result = await #expect(
            processExitsWith: .signal(SIGSEGV), observing: [\.standardErrorContent]
        ) {
            // The compiler must not know the address, which is always 16.
            try crashOnWorkerThread { callFunction(at: Int(getpid().signum()) * 16) }
        }
        let log = String(decoding: try #require(result).standardErrorContent, as: UTF8.self)
        #expect(try symbolize(log).output.contains("callFunction"), "\(log)")
    }

    @Test("A trap as deep as one in a JSON decoder resolves to its outermost caller")
    func deepTrapResolvesToItsCaller() async throws {
        let result = await #expect(
            processExitsWith: .failure, observing: [\.standardErrorContent]
        ) {
            try crashOnWorkerThread { outermostCaller { descend(50) { readPastTheEnd(of: [1]) } } }
        }
        let log = String(decoding: try #require(result).standardErrorContent, as: UTF8.self)
        #expect(try symbolize(log).output.contains("outermostCaller"), "\(log)")
    }

    @Test("A backtrace continues past a function without an unwind table")
    func backtraceContinuesWithoutUnwindTable() async throws {
        let result = await #expect(
            processExitsWith: .failure, observing: [\.standardErrorContent]
        ) {
            // The deinitializer of an array's storage is such a function.
            try crashOnWorkerThread { outermostCaller { TrapOnRelease.makeArray().count } }
        }
        let log = String(decoding: try #require(result).standardErrorContent, as: UTF8.self)
        let names = try symbolize(log).output
        #expect(names.contains("outermostCaller"), "\(names)")
    }

    private func symbolize(_ log: String) throws -> (status: Int32, output: String) {
        let (process, input, output) = (Process(), Pipe(), Pipe())
        process.executableURL = URL(filePath: projectPath(".scripts/symbolize"))
        process.arguments = [
            try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")
        ]
        (process.standardInput, process.standardOutput, process.standardError) = (
            input, output, output
        )
        try process.run()
        try input.fileHandleForWriting.write(contentsOf: Data(log.utf8))
        try input.fileHandleForWriting.close()
        let text = output.fileHandleForReading.readDataToEndOfFile()
        process.waitUntilExit()
        return (process.terminationStatus, String(decoding: text, as: UTF8.self))
    }
}
