// Our DHT nodes and other implementations on one simulated Internet. See DHTInternet.swift.

import Cryptography
import Foundation
import Kademlia
import MeshBase
import NetAddress
import Testing

extension MeshTests {
    @Suite("DHT interoperability")
    struct DHTInteroperabilityTests {
        private let seed = [UInt8](repeating: 5, count: 32)
        private var signer: SigningKey { SigningKey(seed: SecretBytes(copying: seed)) }
        private let infoHash = "aabbccddeeff00112233445566778899aabbccdd"

        @Test("KRPC queries get the same kinds of response as from libtorrent")
        func krpcResponsesMatchLibtorrent() async throws {
            try await withMesh { mesh in
                let nat = try await NATLab(mesh)
                let crowd = try await LibtorrentSwarm(nat, count: 1)
                let other = try crowd.start(1...1, ["hold"])
                try await other.waitForOutput("holding")
                _ = try await nat.strangers(1...1, ["--dht-bootstrap", LibtorrentSwarm.address(1)])
                let asker = try await nat.site(2, .open, name: "asker").machine.host
                var theirs = try await KRPCProbe(asker, LibtorrentSwarm.address(1))
                var ours = try await KRPCProbe(asker, "45.18.1.2:6881")
                for question in KRPCQueryCases.all(signer: signer) {
                    let expected = try await question.outcome(&theirs)
                    let outcome = try await question.outcome(&ours)
                    #expect(outcome == question.expected ?? expected, "\(question.name)")
                    #expect(expected == question.expectedOfLibtorrent, "\(question.name)")
                }
            }
        }

        /// The members are behind NATs and serve no queries, so they depend on libtorrent with its
        /// default settings.
        @Test(
            "Members behind NATs discover each other through a libtorrent DHT", arguments: [0, 20])
        func discoveryThroughLibtorrent(_ lossPercent: Int) async throws {
            try await withMesh { mesh in
                let nat = try await NATLab(mesh)
                let crowd = try await LibtorrentSwarm(nat, count: 10)
                let nodes = try crowd.start(1...10, isStrict: true, ["size=6", "hold"])
                try await nodes.waitForOutput("holding", within: .seconds(60))
                try await nat.lose(percent: lossPercent)
                let anna = try await nat.site(2, .portRestricted, name: "anna", dropsInbound: true)
                let bert = try await nat.site(3, .portRestricted, name: "bert", dropsInbound: true)
                let options = [
                    "--no-mdns", "--dht", "public", "--dht-bootstrap", LibtorrentSwarm.address(1),
                ]
                let begin = ContinuousClock.now
                _ = try await anna.machine.up(options)
                _ = try await bert.machine.up(options)
                try await anna.machine.reaches(bert.machine, within: .seconds(90))
                report(
                    "two behind routers meet through libtorrent, \(lossPercent) % loss",
                    [ContinuousClock.now - begin])
                let dht = try #require(try await anna.machine.status().dht)
                #expect(dht.mode == "public" && !dht.reachable && dht.storedItems == 0)
                // libtorrent reports the observed address (BEP 42), which is the router's.
                #expect(dht.observedIPv4?.hasPrefix("45.18.2.2:") == true)
            }
        }

        /// One libtorrent node finds no item, writes and exits. Another then reads data that only
        /// our nodes can have stored.
        @Test("Our DHT nodes store and serve items written by libtorrent", arguments: [0, 20])
        func storesLibtorrentItems(_ lossPercent: Int) async throws {
            try await withMesh(.waiting) { mesh in
                let nat = try await NATLab(mesh)
                let machines = try await nat.strangers(1...4)
                try await eventually("the machines know each other") {
                    try await machines[3].status().dht?.nodesIPv4 == 3
                }
                let crowd = try await LibtorrentSwarm(nat, count: 2)
                try await nat.lose(percent: lossPercent)
                // libtorrent bootstraps only once, so under packet loss it may never find some
                // nodes.
                let ours = (1...4).map { "45.18.\($0).2:6881" }
                let first = try crowd.start(
                    1...1, knowing: ours,
                    [
                        "size=3", "get=\(signer.publicKey.bytes.bytes.hex),spice,",
                        "put=\(seed.hex),\(signer.publicKey.bytes.bytes.hex),spice,one",
                        "put=\(seed.hex),\(signer.publicKey.bytes.bytes.hex),spice,two",
                        "iput=stays", "announce=\(infoHash)", "hold",
                    ])
                // A put takes 15 to 30 s and libtorrent does not retransmit, so the script retries
                // until three nodes store the item.
                try await first.waitForOutput("announced", within: .seconds(600))
                try await eventually("somebody has the peer", within: .seconds(60)) {
                    for machine in machines where try await machine.status().dht?.storedPeers == 1 {
                        return true
                    }
                    return false
                }
                first.send(SIGKILL)
                try await first.end(within: waitLimit)
                let target = KademliaID(hashing: Bencode.text("stays").encoded)
                let second = try crowd.start(
                    2...2, knowing: ours,
                    [
                        "size=3", "get=\(signer.publicKey.bytes.bytes.hex),spice,two",
                        "iget=\(target)", "peers=\(infoHash)",
                    ])
                do {
                    #expect(try await second.end(within: .seconds(600)) == 0, "\(second.output)")
                } catch {
                    var details = "the first said\n\(first.output)"
                    for machine in machines {
                        let dht = try await machine.status().dht
                        details += "\(machine.name) keeps \(dht?.storedItems ?? -1) items\n"
                    }
                    throw LabFailure("\(error)\n\(details)")
                }
                #expect(second.output.contains("two"), "\(second.output)")
                #expect(second.output.contains("stays"), "\(second.output)")
                #expect(second.output.contains("peers 45.19.1.2:6881"), "\(second.output)")
            }
        }

        /// These clients implement only BEP 5. They store our announcements, we store theirs, and
        /// they find each other.
        @Test("The DHT interoperates with Transmission and aria2", arguments: [0, 20])
        func interoperatesWithTransmissionAndAria2(_ lossPercent: Int) async throws {
            try Lab.requireTool("aria2c", package: "aria2")
            try Lab.requireTool("transmission-daemon", package: "transmission-daemon")
            try Lab.requireTool("curl", package: "curl")
            try await withMesh { mesh in
                let nat = try await NATLab(mesh)
                let hidden = ["--no-mdns", "--dht", "private", "--dht-plain", "--dht-announce"]
                let anna = try await nat.site(1, .open, name: "anna").machine
                try await nat.lose(percent: lossPercent)
                // They send their first query only once, and it may be lost.
                let contacts = ["45.18.2.2:6881", "45.18.3.2:6881"]
                _ = try await anna.up(
                    hidden + ["--listen", "6881"] + contacts.flatMap { ["--dht-bootstrap", $0] })
                let aria = try await nat.site(2, .open, name: "aria").machine.host
                var ariaProcess = try aria.startAria(
                    entry: "45.18.1.2:6881", infoHash: infoHash)
                let transmission = try await nat.site(3, .open, name: "transmission").machine.host
                let daemon = try transmission.startTransmission(contacts: ["45.18.1.2 6881"])
                defer {
                    for process in [ariaProcess, daemon] { process.send(SIGTERM) }
                }
                let asker = try await nat.site(4, .open, name: "asker").machine.host
                for address in contacts {
                    var probe = try await KRPCProbe(asker, address)
                    try await eventually("\(address) has anna as a peer", within: .seconds(120)) {
                        try await probe.peers(of: mesh.announcedInfoHash()) == ["45.18.1.2:6881"]
                    }
                }
                // Add enough nodes for Transmission to consider the DHT healthy.
                let crowd = try await LibtorrentSwarm(nat, count: 9)
                let nodes = try crowd.start(
                    1...8, knowing: ["45.18.1.2:6881", "45.18.2.2:6881", "45.18.3.2:6881"],
                    ["size=6", "hold"])
                try await nodes.waitForOutput("holding", within: .seconds(60))
                try await transmission.addMagnet(infoHash)
                try await eventually("transmission finds aria2", within: .seconds(600)) {
                    try await transmission.transmissionPeers().contains("45.18.2.2")
                }
                // With such fast responses, aria2's lookups can loop and never announce. A restart
                // gives it a new ID and a different search path.
                try await eventually("libtorrent finds aria2", within: .seconds(600)) {
                    let reader = try crowd.start(
                        9...9, knowing: ["45.18.1.2:6881"],
                        ["size=4", "peers=\(infoHash),45.18.2.2:6882"])
                    if (try? await reader.end(within: .seconds(40))) == 0 { return true }
                    ariaProcess.send(SIGKILL)
                    try await ariaProcess.end(within: waitLimit)
                    ariaProcess = try aria.startAria(entry: "45.18.1.2:6881", infoHash: infoHash)
                    return false
                }
                let dht = try #require(try await anna.status().dht)
                #expect(dht.storedPeers > 0, "aria2 announced itself to anna")
                #expect(dht.nodesIPv4 >= 6)
            }
        }
    }
}

extension LabHost {
    fileprivate func startAria(entry: String, infoHash: String) throws -> LabProcess {
        let directory = "\(lab.directory)/state-aria"
        return try start([
            "aria2c", "--no-conf", "--enable-dht=true", "--enable-dht6=false",
            "--dht-entry-point=\(entry)", "--dht-listen-port=6881", "--listen-port=6882",
            "--dht-file-path=\(directory)/dht.dat", "--dir=\(directory)", "--bt-enable-lpd=false",
            "--enable-peer-exchange=false", "magnet:?xt=urn:btih:\(infoHash)",
        ])
    }

    fileprivate func startTransmission(contacts: [String]) throws -> LabProcess {
        let directory = "\(lab.directory)/state-transmission"
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: true)
        try contacts.map { "\($0)\n" }.joined().write(
            toFile: "\(directory)/dht.bootstrap", atomically: true, encoding: .utf8)
        try """
        {"dht-enabled": true, "lpd-enabled": false, "pex-enabled": false, "utp-enabled": false,
        "port-forwarding-enabled": false, "peer-port": 6881, "rpc-enabled": true,
        "rpc-bind-address": "127.0.0.1", "download-dir": "\(directory)"}
        """.write(toFile: "\(directory)/settings.json", atomically: true, encoding: .utf8)
        return try start(["transmission-daemon", "-f", "-g", directory])
    }

    /// Sends one Transmission RPC request, after fetching a session ID.
    private func transmission(_ request: String) async throws -> String {
        try await run([
            "sh", "-ec",
            """
            url=http://127.0.0.1:9091/transmission/rpc
            id="$(curl -sS -D - -o /dev/null "$url" | grep -i '^x-transmission' | tr -d '\\r')"
            curl -sS -H "$id" -d '\(request)' "$url"
            """,
        ])
    }

    fileprivate func addMagnet(_ infoHash: String) async throws {
        let answer = try await transmission(
            #"{"method":"torrent-add","arguments":{"filename":"magnet:?xt=urn:btih:\#(infoHash)"}}"#
        )
        guard answer.contains("success") else { throw LabFailure(answer) }
    }

    fileprivate func transmissionPeers() async throws -> String {
        try await transmission(
            #"{"method":"torrent-get","arguments":{"fields":["peers","peersFrom"]}}"#)
    }
}
