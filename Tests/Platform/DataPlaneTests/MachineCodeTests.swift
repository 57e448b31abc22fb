import Foundation
import Prerequisites
import Testing

/// Disassembles the release binary to check that the compiler kept the packet path free of unwanted
/// calls.
///
/// It reads the regular binary, which has the same objects as the static one and is not stripped.
@Suite("Machine code of the packet path", .needsReleaseBuild, .needs("objdump"))
struct MachineCodeTests {
    static let worker: String = "9DataPlane12PacketWorkerV"

    /// The functions that run for every packet or batch on direct, low-MTU and relayed paths.
    static let loops = [
        "drainDevice", "transmitSegments", "flushOutgoing", "receive", "beginRun", "join",
        "writeFlow", "writeFlows", "writeUncoalesced",
        "transmitLarge", "transmitFragments", "sendTooBigError", "deliverNonIP",
        "deliverReassembled",
        "forward", "decapsulate", "forwardGuestTraffic", "isFromStandby", "isAllowed",
    ]

    /// The allowed callees: each other, system calls, memory copies and slow-path exits. Reference
    /// counting, allocation, locks and exclusivity checks are forbidden. Indirect calls go to the
    /// cipher.
    static let allowed = [
        worker, "9DataPlane12SegmentationV", "9DataPlane16StagedPacketPoolV",
        "9DataPlane9FlowTableV6remove", "9DataPlane15ReassemblyTableV4take",
        "9DataPlane15ReassemblyTableV4find",
        "9DataPlane9ICMPErrorO", "9DataPlane16RelayTokenBucketV5spend",
        "9DataPlane8ECNFieldO11decapsulate",
        "9WireGuard12ReplayWindowV6accept", "7LinuxIO8TunQueueV", "7LinuxIO11UDPEndpointV",
        "12AccessPolicy12ParsedPacketV", "12AccessPolicy16PacketClassifierV7verdict",
        "12AccessPolicy15PacketDirectionO", "12AccessPolicy13PacketVerdictO",
        "9DataPlane12UDPFlowTableV", "9DataPlane17QueueDelayControlV",
        "9DataPlane14InterfaceQueueV6sample",
        "checksum_add_words", "memcpy", "memset", "memmove", "sched_yield", "__stack_chk_fail",
    ]

    @Test("The packet loops call only allowlisted functions")
    func packetLoopCallsAreAllowlisted() throws {
        let path = URL(filePath: "/proc/self/exe").resolvingSymlinksInPath()
            .deletingLastPathComponent().appending(path: "edgevpn-swift").path
        let functions = try callsByFunction(path)
        for loop in MachineCodeTests.loops {
            // A mangled name is prefixed with its length.
            let prefix = "$s\(Self.worker)\(loop.utf8.count)\(loop)"
            let found = functions.filter { name, _ in
                name.hasPrefix(prefix) && !(name.dropFirst(prefix.count).first?.isLetter ?? true)
                    || name.hasPrefix(prefix + "y") || name.hasPrefix(prefix + "S")
            }
            #expect(!found.isEmpty, "\(loop) is not in \(path); is it stripped?")
            for (name, calls) in found {
                for call in calls {
                    let isAllowed = MachineCodeTests.allowed.contains { call.contains($0) }
                    #expect(isAllowed, "\(name) calls \(call)")
                }
            }
        }
    }

    private func objdump(_ arguments: [String]) throws -> [ArraySlice<UInt8>] {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = ["objdump"] + arguments
        let pipe = Pipe()
        process.standardOutput = pipe
        try process.run()
        let data = pipe.fileHandleForReading.readDataToEndOfFile()
        process.waitUntilExit()
        try #require(process.terminationStatus == 0, "objdump (binutils) is needed")
        return Array(data).split(separator: UInt8(ascii: "\n"))
    }

    /// Returns the smallest range of addresses that contains every packet worker function.
    private func workerAddresses(_ path: String) throws -> Range<UInt64> {
        let functions: [Range<UInt64>] = try objdump(["-t", "-j", ".text", path]).compactMap {
            let line = String(decoding: $0, as: UTF8.self)
            guard strstr(line, Self.worker) != nil else { return nil }
            // The address starts the line, and the size follows the tab.
            let numbers = line.split(separator: "\t").compactMap {
                UInt64($0.prefix(16), radix: 16)
            }
            try #require(numbers.count == 2, "\(line)")
            return numbers[0]..<numbers[0] + numbers[1]
        }
        let start = try #require(functions.map(\.lowerBound).min(), "is \(path) stripped?")
        return start..<functions.map(\.upperBound).reduce(start, max)
    }

    /// Returns the direct calls of every packet worker function.
    func callsByFunction(_ path: String) throws -> [String: Set<String>] {
        let range = try workerAddresses(path)
        let lines = try objdump([
            "-d", "--no-show-raw-insn", "--start-address=\(range.lowerBound)",
            "--stop-address=\(range.upperBound)", path,
        ])
        var functions: [String: Set<String>] = [:]
        var current: String?
        for line in lines {
            if line.last == UInt8(ascii: ":"), line.first != UInt8(ascii: " ") {
                let name = symbol(line)
                current = name.contains(Self.worker) ? name : nil
                if let current { functions[current] = [] }
            } else if let current {
                let text = String(decoding: line, as: UTF8.self)
                // "call" on x86-64, "bl" on arm64; a jump out of the function is a call as well.
                let words = text.split(whereSeparator: { $0 == " " || $0 == "\t" })
                guard words.contains(where: { ["call", "bl", "jmp", "b"].contains($0) }),
                    text.contains("<")
                else { continue }
                let target = symbol(line)
                if target != current { functions[current]?.insert(target) }
            }
        }
        return functions
    }

    /// Returns the symbol between < and >, without its offset.
    func symbol(_ line: some Sequence<UInt8>) -> String {
        let text = String(decoding: Array(line), as: UTF8.self)
        guard let start = text.firstIndex(of: "<"), let end = text.lastIndex(of: ">") else {
            return ""
        }
        return String(text[text.index(after: start)..<end].prefix { $0 != "+" })
    }
}
