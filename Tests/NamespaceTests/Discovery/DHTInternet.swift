// A DHT on a simulated Internet of public machines, each in its own /24. See NATLab.swift.
//
//     core --- 45.18.201.2 crowd, with 45.19.1.2, 45.19.2.2 ...: libtorrent, a node per address
//      |------ 45.18.N.2   our nodes, and other implementations
//      |------ 45.18.N.2   sites behind routers

import Cryptography
import Foundation
import Kademlia
import MeshBase
import MeshNode
import NetAddress
import Testing

/// libtorrent DHT nodes on their own machine, scripted by command-line arguments.
struct LibtorrentSwarm: Sendable {
    let host: LabHost

    /// Makes the machine `crowd` with `count` addresses, 45.19.1.2 and so on.
    init(_ nat: NATLab, count: Int) async throws {
        try Lab.requireTool("python3", package: "python3")
        host = try await nat.site(201, .open, name: "crowd").machine.host
        try await nat.core.ip("route add 45.19.0.0/16 via 45.18.201.2")
        for index in 1...count {
            try await host.ip("addr add 45.19.\(index).2/32 dev wan201")
        }
        let check = try await host.attempt(["/usr/bin/python3", "-c", "import libtorrent"])
        guard check.status == 0 else {
            throw LabFailure("libtorrent is missing: apt-get install python3-libtorrent")
        }
    }

    static func address(_ index: Int) -> String { "45.19.\(index).2:6881" }

    /// Starts nodes at the addresses with these indices. They bootstrap from `contacts` and each
    /// other, then run the commands in `words` in order. libtorrent_node.py lists the commands.
    ///
    /// - Parameter isStrict: use libtorrent's defaults, which require IDs derived from addresses
    ///   and allow one node per network.
    func start(
        _ indices: ClosedRange<Int>, knowing contacts: [String] = [], isStrict: Bool = false,
        _ words: [String]
    ) throws -> LabProcess {
        let own = indices.map(LibtorrentSwarm.address)
        let script =
            URL(filePath: #filePath).deletingLastPathComponent().path + "/libtorrent_node.py"
        return try host.start(
            [
                "/usr/bin/python3", script,
                isStrict ? "strict" : "lenient", own.joined(separator: ","),
                (own + contacts).joined(separator: ","),
            ] + words)
    }
}

/// Sends raw KRPC to one address from a socket on a lab machine.
struct KRPCProbe {
    let socket: LabUDPSocket
    let target: SocketAddress
    var random = SeededGenerator(seed: 7)
    let id: KademliaID
    /// How long a query waits for its response.
    var patience: Duration = .seconds(replyLimit)
    /// The transactions whose response did not arrive in time, and may still arrive.
    private var abandoned: Set<[UInt8]> = []

    init(_ host: LabHost, _ target: String) async throws {
        socket = try await host.datagrams()
        self.target = try #require(SocketAddress(target))
        id = KademliaID(random: &random)
    }

    /// Sends `bytes` and returns the bencoded response, or `nil` if there is none.
    mutating func exchange(_ bytes: [UInt8]) async throws -> Bencode? {
        socket.send(bytes, to: target)
        // Skip the remote node's own queries.
        let end = ContinuousClock.now + patience
        while ContinuousClock.now < end {
            guard let (bytes, _) = try await socket.next(within: patience) else { return nil }
            guard let answer = try? Bencode(decoding: bytes) else { continue }
            if let late = answer["t"]?.bytesValue, abandoned.contains(late) { continue }
            if answer["y"]?.bytesValue != Array("q".utf8) { return answer }
        }
        return nil
    }

    mutating func ask(
        _ method: KRPCQuery.Method, want: [IPFamily]? = nil, isReadOnly: Bool = true
    ) async throws -> Bencode? {
        let transaction = random.bytes(4)
        let message = KRPCMessage(
            transaction: transaction,
            body: .query(KRPCQuery(sender: id, method: method, want: want)),
            isReadOnly: isReadOnly)
        let answer = try await exchange(message.encoded)
        if let answer {
            #expect(answer["t"]?.bytesValue == transaction)
        } else {
            abandoned.insert(transaction)
        }
        return answer
    }

    /// Retries the query until it gets a response, to tolerate packet loss.
    mutating func queryWithRetries(_ method: KRPCQuery.Method) async throws -> Bencode {
        let usual = patience
        patience = .seconds(2)
        defer { patience = usual }
        for _ in 0..<30 {
            if let answer = try await ask(method) { return answer }
        }
        throw LabFailure("\(target) does not answer")
    }

    /// Returns the peers that this node itself stores for `infoHash`.
    mutating func peers(of infoHash: KademliaID) async throws -> [String] {
        let answer = try await queryWithRetries(.getPeers(infoHash: infoHash))
        return (answer["r"]?["values"]?.listValue ?? []).compactMap {
            $0.bytesValue.flatMap { SocketAddress(compact: $0) }?.description
        }
    }
}

extension MeshLab {
    /// Returns the info hash under which members announce themselves this hour.
    func announcedInfoHash() throws -> KademliaID {
        let parsed = try NetworkToken(parsing: token)
        let hour = Int64(Date().timeIntervalSince1970) / 3_600
        return PeerAnnouncer.name(of: hour, secret: parsed.discoverySecret)
    }
}

extension NATLab {
    /// Drops this percentage of the packets that cross the core.
    func lose(percent: Int) async throws {
        guard percent > 0 else { return }
        let path = try mesh.lab.file(
            "nft-loss",
            """
            table ip loss { chain forward {
                type filter hook forward priority 0
                numgen random mod 100 < \(percent) drop
            }
            }
            """)
        try await core.run(["nft", "-f", path])
    }

    /// Starts public nodes from another mesh that serve plain KRPC on port 6881. All bootstrap from
    /// the first.
    func strangers(_ indices: ClosedRange<Int>, _ options: [String] = []) async throws
        -> [MeshMachine]
    {
        let foreign = try await MeshLab.newToken(mesh.lab)
        var machines: [MeshMachine] = []
        for index in indices {
            let site = try await site(index, .open, name: "stranger\(index)")
            let machine = MeshMachine(
                host: site.machine.host,
                tokenPath: try mesh.lab.file("token-stranger\(index)", "\(foreign)\n"))
            var words = [
                "--no-mdns", "--dht", "private", "--dht-plain", "--listen", "6881",
                "--interface", "none", "--dns", "off",
            ]
            if index != indices.lowerBound {
                words += ["--dht-bootstrap", "45.18.\(indices.lowerBound).2:6881"]
            }
            _ = try await machine.up(words + options)
            machines.append(machine)
        }
        return machines
    }
}
