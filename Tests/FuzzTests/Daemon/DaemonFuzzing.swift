import FuzzInput
import Ledger
import LinuxIO
import MeshBase
import MeshNode
import PathDiscovery
import Runtime

/// Fuzzes a running node with API requests, raw bytes at each listener, idle connections and ledger
/// writes, while its disk fills and its descriptors run out. Call it on the main thread.
///
/// The node must keep running, serve the API and DNS, persist its entries, and neither spin nor
/// rewrite its ledger needlessly.
package func fuzzDaemon(_ input: [UInt8]) {
    var history = DaemonHistory()
    for step in Step.all(in: input, shorterThan: 256) { history.play(step) }
    history.finish()
}

/// The libFuzzer entry point that `.scripts/fuzz` links.
@_cdecl("fuzz_daemon")
package func fuzzOneDaemon(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    fuzzDaemon(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}

private struct DaemonHistory {
    private let daemon = Daemon.shared
    private let rewritesBefore = Daemon.shared.ledgerRewrites
    private var clients: [Client] = []
    /// The slow steps that have already run. Repeating one finds nothing new.
    private var slowStepsRun: Set<UInt8> = []

    /// A length-prefixed A query for `a.`.
    private static let query: [UInt8] = [
        0, 19, 0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 1, 97, 0, 0, 1, 0, 1,
    ]

    mutating func play(_ step: Step) {
        let listener = step.choice(of: Daemon.Listener.allCases)
        switch step.kind {
        case ..<128: _ = request(step.choice(of: ["GET", "POST", "PUT", "DELETE"]), step.bytes)
        case ..<192:
            clients.append(Client(listener))
            clients.last?.send(step.bytes)
        case ..<208: clients.last?.send(step.bytes)
        case ..<216: _ = clients.popLast()
        case ..<240: write(step.bytes, count: Int(step.number) * 32)
        case ..<252: daemon.fillDisk()
        case _ where !slowStepsRun.insert(step.kind).inserted: break
        case 252: churn()
        case 253: floodStream()
        case 254: clients += (0..<70).map { _ in Client(listener) }
        default:
            // Keep this step rare: the listener pauses for a second after it.
            guard step.number < 16, step.bytes.isEmpty else { break }
            precondition(daemon.idlesWithoutDescriptors(at: listener), "a thread spins")
        }
    }

    func finish() {
        precondition(
            request("GET", Array("names/counters".utf8)).starts(with: "HTTP/1.1 200".utf8),
            "the operator gets no answer")
        precondition(!Client(.names).ask(Self.query).isEmpty, "a query gets no answer")
        // One input writes too little to trigger repeated compaction.
        precondition(daemon.ledgerRewrites <= rewritesBefore + 1, "the ledger is rewritten")
        daemon.freeDisk()
        let runtime = daemon.runtime
        precondition(wait { await runtime.savePending() } == nil, "the disk has room in vain")
        // Free up the ledger for the next input.
        perform { node throws(LedgerWriteError) in
            for entry in node.ledgerEntries(bucket: nil)
            where entry.bucket == "guest" || BucketPolicy.of(entry.bucket).writer == .user {
                try node.records.delete(bucket: entry.bucket, key: entry.key, &node.context)
            }
        }
    }

    /// - Parameter text: the path after `/v1/`, a space, and the body.
    private func request(_ method: String, _ text: [UInt8]) -> [UInt8] {
        let path = text.prefix { $0 > 32 }
        let body = text.dropFirst(path.count + 1)
        let headers =
            " HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer \(Daemon.bearer)\r\n"
            + "Content-Length: \(body.count)\r\n\r\n"
        let target = Array("\(method) /v1/".utf8) + Array(path)
        return Client(.api).ask(target + Array(headers.utf8) + Array(body))
    }

    /// Writes two entries in one request, of which the second may be rejected. Like replicated
    /// entries, they skip the disk space check.
    private func write(_ value: [UInt8], count: Int) {
        perform { node throws(LedgerWriteError) in
            try node.records.put(bucket: "first", key: "a", value: value, &node.context)
            let filler = [UInt8](repeating: 0, count: count)
            try node.records.put(bucket: "second", key: "a", value: filler, &node.context)
        }
        let runtime = daemon.runtime
        guard wait(for: { await runtime.savePending() }) == nil else { return }
        for entry in wait(for: { await runtime.ledgerEntries(bucket: "first") }) {
            precondition(daemon.ledgerFileHolds(entry.encode()), "an entry is not on the disk")
        }
    }

    /// Forces evictions from the ledger: an owner keeps 64 entries, including deleted ones.
    private func churn() {
        perform { node throws(LedgerWriteError) in
            for key in (0..<70).map(String.init) {
                try node.records.put(bucket: "users", key: key, value: [], &node.context)
                try node.records.delete(bucket: "users", key: key, &node.context)
            }
        }
    }

    /// Floods the stream listener. Each accepted envelope becomes a datagram to the packet threads.
    private func floodStream() {
        let frame = [0, UInt8(EnvelopeFormat.magic.count + 2)] + EnvelopeFormat.magic + [0, 0]
        let before = daemon.sentDatagrams
        let client = Client(.streams)
        client.send(Array(repeatElement(frame, count: 2_000).joined()))
        client.finish()
        precondition(daemon.sentDatagrams - before < 1_000, "a stranger's flood passes")
    }

    private func perform(
        _ request:
            @escaping @Sendable (inout Node) throws(LedgerWriteError) ->
            Void
    ) {
        let runtime = daemon.runtime
        wait { _ = try? await runtime.perform(request) }
    }
}
