import MeshBase
import NetAddress

/// A query that is being resolved upstream, and the clients waiting for it. A prefetch has no
/// clients.
struct PendingUpstreamQuery {
    let key: QueryKey
    /// Orders queries by creation.
    let serial: UInt64
    var waiting: [Waiter]
    /// Attempts in flight. All but the first are hedged requests.
    var live: [Attempt] = []
    /// Attempts that have timed out and been repeated. A slow upstream's reply to one still counts.
    var overdue: [Attempt] = []
    /// The number of attempts made.
    var attempts = 0
    var asked: Set<SocketAddress> = []
    /// When to send a hedged request to another upstream.
    var hedgeAt: BootInstant?
    /// When to serve the stale answer to the waiting clients (RFC 8767 section 5).
    var staleAt: BootInstant?
    let giveUpAt: BootInstant
    /// The error reply to return if no upstream answers.
    var failure: UpstreamReply?

    struct Waiter {
        let client: DNSClient
        let query: ClientQuery
    }

    func attempt(_ exchange: UInt64) -> Attempt? {
        live.first { $0.exchange == exchange } ?? overdue.first { $0.exchange == exchange }
    }

    var nextEvent: BootInstant {
        let first = live.reduce(giveUpAt) { min($0, $1.deadline) }
        return min(first, min(hedgeAt ?? first, staleAt ?? first))
    }
}

/// One query sent to one upstream.
struct Attempt {
    let exchange: UInt64
    let upstream: SocketAddress
    let transport: DNSTransport
    let queryID: UInt16
    /// The query name as sent, with randomized case. That adds about twenty bits that a spoofer
    /// must guess (draft-vixie-dnsext-dns0x20).
    let randomizedName: [UInt8]
    let mappings: [PrefixMapping]
    let usesEDNS: Bool
    let sentAt: BootInstant
    let deadline: BootInstant
    var spoofedReplies = 0

    /// Builds the upstream query with RD, our EDNS options and the client's DO and CD bits. It sets
    /// AD to learn whether the answer was validated (RFC 6840 section 5.7).
    func message(_ key: QueryKey) -> [UInt8] {
        var flags: DNSFlags = .recursionDesired
        if usesEDNS { flags.insert(.authenticData) }
        if key.checkingDisabled { flags.insert(.checkingDisabled) }
        var writer = DNSWriter(id: queryID, flags: flags)
        writer.write(
            DNSQuestion(
                DNSName(validWire: randomizedName), key.question.type,
                recordClass: key.question.recordClass))
        if usesEDNS {
            var options = EDNS(dnssecOK: key.dnssecOK)
            if transport == .tls {
                options.padding = EDNS.padding(behind: writer.count + options.size)
            }
            writer.write(options)
        }
        return writer.bytes
    }

    /// How to handle a message received on the exchange.
    enum Verdict {
        case reply(UpstreamReply)
        case retryOverTCP
        case retryWithoutEDNS
        /// An unusable response from the upstream.
        case broken
        /// Possibly spoofed. The exchange stays open.
        case drop(DNSDropReason)
    }

    func classify(
        _ bytes: [UInt8], _ key: QueryKey, isForbidden: (IPAddress) -> Bool
    ) -> Verdict {
        guard bytes.count >= DNSReader.headerSize else { return .drop(.tooShort) }
        let flags = DNSFlags(rawValue: loadUInt16(bytes, at: 2))
        guard flags.contains(.response), flags.opcode == 0 else { return .drop(.notAResponse) }
        guard loadUInt16(bytes, at: 0) == queryID else { return .drop(.wrongQuestion) }
        let rejectsEDNS =
            usesEDNS && (flags.code == .formatError || flags.code == .notImplemented)
        // Servers that could not read the question may answer with a header alone.
        if loadUInt16(bytes, at: 4) == 0, flags.code != .noError {
            return rejectsEDNS ? .retryWithoutEDNS : .broken
        }
        var reader = DNSReader(bytes, at: DNSReader.headerSize)
        guard loadUInt16(bytes, at: 4) == 1, let question = try? reader.readQuestion(),
            question == mappings.lanQuestion(key.question)
        else { return .drop(.wrongQuestion) }
        if transport == .udp {
            // If the server does not preserve case, retry over TCP, which needs no 0x20 check.
            guard question.name.wire == randomizedName, !flags.contains(.truncated) else {
                return .retryOverTCP
            }
        }
        if rejectsEDNS { return .retryWithoutEDNS }
        let response = mappings.advertisedResponse(bytes, to: key.question)
        guard
            let reply = try? UpstreamReply(
                response, question: key.question, isForbidden: isForbidden)
        else { return .broken }
        return .reply(reply)
    }
}

/// Returns the name with the case of each letter randomized.
func randomizeCase(_ name: DNSName, random: inout SeededGenerator) -> [UInt8] {
    var bits = random.next()
    var available = 64
    return name.wire.map { byte in
        let folded = foldCase(byte)
        guard folded &- 97 < 26 else { return byte }
        if available == 0 {
            bits = random.next()
            available = 64
        }
        defer {
            bits >>= 1
            available -= 1
        }
        return bits & 1 == 0 ? folded : folded & 0xDF
    }
}
