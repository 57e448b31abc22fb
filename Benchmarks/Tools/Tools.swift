import Glibc
import LinuxIO
import NetAddress

/// Helper commands for the benchmarks. Commands that count packets print JSON.
///
///     benchmark-tools tunnel CIPHER INTERFACE PORT PEER:PORT OWN PEER [RULES]  # inner IPv4
///     benchmark-tools forward INTERFACE PEER:PORT
///     benchmark-tools sink PORT
///     benchmark-tools send ADDRESS:PORT PER-SECOND SECONDS [FLOWS]
///     benchmark-tools discard PORT
///     benchmark-tools initiations ADDRESS:PORT PER-SECOND SECONDS PUBLIC-KEY
///     benchmark-tools link INTERFACE MBIT BUFFER-MS DELAY-MS JITTER-MS LOSS-PPM SEED
///     benchmark-tools history KEY-FILE DIRECTORY DAYS JOINS-PER-DAY checkpoints|whole
///
/// Nothing in Sources/ depends on them.
@main
enum Tools {
    static func main() {
        do {
            try run(Array(CommandLine.arguments.dropFirst()))
        } catch {
            let line = Array("error: \(error)\n".utf8)
            _ = write(STDERR_FILENO, line, line.count)
            exit(1)
        }
    }

    private static func run(_ words: [String]) throws {
        switch (words.first, words.count) {
        case ("tunnel", 7...8): try EngineTunnel.run(words)
        case ("forward", 3): try BareForwarder.run(interface: words[1], peer: address(words[2]))
        case ("sink", 2): try DatagramSink.run(port: number(words[1]))
        case ("discard", 2): try discard(port: number(words[1]))
        case ("send", 4...5):
            try DatagramSource.run(
                to: address(words[1]), perSecond: number(words[2]), seconds: number(words[3]),
                flows: words.count > 4 ? number(words[4]) : 1)
        case ("initiations", 5):
            try InitiationFlood.run(
                to: address(words[1]), perSecond: number(words[2]), seconds: number(words[3]),
                key: words[4])
        case ("history", 6):
            var history = try LogHistory(
                keyFile: words[1], usesCheckpoints: words[5] == "checkpoints")
            try history.write(days: number(words[3]), joins: Int(words[4]) ?? 0, to: words[2])
        case ("link", 8):
            let numbers = words.dropFirst(2).compactMap { UInt64($0) }
            guard numbers.count == 6, numbers[0] > 0 else { fallthrough }
            try LinkEmulator(
                megabitsPerSecond: numbers[0], buffer: numbers[1] * 1_000_000,
                delay: numbers[2] * 1_000_000, jitter: numbers[3] * 1_000_000,
                lossPerMillion: numbers[4], seed: numbers[5]
            ).run(device: words[1])
        default: throw ToolUsageError(description: "see the first lines of Tools.swift")
        }
    }

    /// Holds a port open, with the smallest possible buffer, and never reads it.
    private static func discard(port: Int) throws {
        let socket = try UDPSocket(port: UInt16(port), bufferBytes: 1)
        withExtendedLifetime(socket) { _ = pause() }
    }

    static func number(_ word: String) throws -> Int {
        guard let value = Int(word), value > 0 else {
            throw ToolUsageError(description: "\(word) is not a positive number")
        }
        return value
    }

    private static func address(_ word: String) throws -> SocketAddress {
        guard let address = SocketAddress(word) else {
            throw ToolUsageError(description: "\(word) is not an address and a port")
        }
        return address
    }
}

struct ToolUsageError: Error, CustomStringConvertible {
    let description: String
}
