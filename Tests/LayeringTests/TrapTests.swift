import Foundation
import Testing

/// Swift ends the program where C would run on, so no value from outside may reach what can stop it:
/// a datagram, a frame, an entry of the ledger, a name, a gateway's or resolver's answer, a file, a request.
///
/// Each expression that can end the program, and that a search finds, stands here with the reason why nothing
/// from outside decides it. A new one needs its line; better is a guard that refuses the value.
@Suite("Nothing from outside ends the program")
struct TrapTests {
    private struct Place {
        let file: String
        let count: Int
        let reason: String

        init(_ file: String, _ reason: String, times count: Int = 1) {
            (self.file, self.count, self.reason) = (file, count, reason)
        }
    }

    private static let sources = SourceTree.files(in: "Sources", suffixes: [".swift"])
        .filter { !$0.hasPrefix("Sources/Simulator/") }

    /// Compares what stands in the sources with what may.
    private func expect(_ pattern: String, only allowed: [Place]) throws {
        let pattern = try Regex(pattern)
        var places = Dictionary(uniqueKeysWithValues: allowed.map { ("Sources/\($0.file)", $0) })
        for path in TrapTests.sources {
            let lines = try SourceTree.code(path).enumerated().filter {
                $0.element.contains(pattern)
            }
            let place = places.removeValue(forKey: path)
            #expect(
                lines.count == place?.count ?? 0,
                """
                \(path), line \(lines.map { "\($0.offset + 1)" }.joined(separator: ", ")), can end the \
                program; \(place.map { "known are \($0.count): \($0.reason)" } ?? "guard it, or say why not here")
                """)
        }
        #expect(places.isEmpty, "no longer there: \(places.keys.sorted())")
    }

    @Test func nothingIsUnwrappedOrCastByForce() throws {
        try expect(#"\b(try|as)!|[\w\)\]]!([\s\.,:\)\]\[\?]|$)"#, only: [])
    }

    @Test func conditionsAreOfOurOwnMaking() throws {
        let encoded = "writes what was cut or refused when it was read or made"
        let system = "the machine lacks what no program runs without"
        let own = "constants and values of this program"
        try expect(
            #"\b(precondition|preconditionFailure|fatalError|assert|assertionFailure)\("#,
            only: [
                Place("ClusterHost/ClusterExecutor.swift", system),
                Place("ClusterHost/HostFiles.swift", system),
                Place("Consensus/Ballot.swift", encoded),
                Place(
                    "Consensus/Founding+Invariants.swift",
                    "a machine that would vote against its own word stops", times: 2),
                Place("Consensus/Founding+Ownership.swift", encoded),
                Place("Consensus/FoundingChoice.swift", own),
                Place("Consensus/FoundingMessage.swift", encoded, times: 2),
                Place("Consensus/FoundingReset.swift", own, times: 2),
                Place("Consensus/GenesisPolicy.swift", encoded),
                Place("Consensus/LeaseBoard+Sessions.swift", "the API refuses such names"),
                Place("Consensus/LeaseBoard+Voting.swift", "the decoder reads a value by its key"),
                Place("Consensus/LeaseMessage.swift", encoded),
                Place("Consensus/LeaseVoters.swift", "the caller has compared the epochs"),
                Place("Cryptography/AuthenticatedEncryption.swift", own, times: 4),
                Place("Cryptography/BLAKE2s.swift", own),
                Place("Cryptography/Curve25519.swift", own, times: 3),
                Place("Cryptography/PacketKey.swift", "a suite is agreed where both ends have it"),
                Place("Cryptography/SecretBytes.swift", system, times: 3),
                Place("DataPlane/EventRing.swift", own),
                Place("DataPlane/PacketPlane.swift", own, times: 3),
                Place("DataPlane/PacketWorker.swift", own),
                Place("Kademlia/MutableItem.swift", own),
                Place("Ledger/AddressCandidates.swift", "a token with another plan is refused"),
                Place("Ledger/LedgerTypes.swift", own),
                Place("LinuxIO/DatagramBatch.swift", own, times: 2),
                Place("LinuxIO/SystemRandom.swift", system, times: 2),
                Place("Membership/IssuerDelegation.swift", own, times: 2),
                Place("Membership/MeshAddressing.swift", own, times: 2),
                Place("Membership/RevocationList.swift", "only the command writes lists"),
                Place("MeshBase/BoundedDeque.swift", own),
                Place("MeshBase/ByteCoding.swift", encoded, times: 2),
                Place("MeshBase/Time.swift", own),
                Place("MeshNode/Members/ControlFrame.swift", encoded),
                Place("PathDiscovery/PathFinder.swift", encoded),
                Place("PathDiscovery/PeerTable.swift", own),
                Place("Runtime/ControlThread.swift", own),
                Place("Storage/FileLayout.swift", own),
                Place("Storage/RegisterFile.swift", own),
            ])
    }

    /// `prefix(-1)` ends the program, and so does an array with fewer than no elements.
    @Test func countsAreNotNegative() throws {
        let lesser = "the line or the guard above compares the two"
        let kernel = "lengths of the kernel's own messages, compared above"
        let digits = "digits of a number that has fewer"
        try expect(
            #"\.(prefix|suffix|drop(First|Last)|remove(First|Last))\(([^()]|\([^()]*\))*(\w|\([^()]*\))\s[-*]\s"#,
            only: [
                Place("Consensus/LeaseVoters.swift", lesser),
                Place("DNS/DNSWriter.swift", lesser),
                Place("Kademlia/RoutingTable.swift", lesser),
                Place("LinuxIO/NetlinkAttributes.swift", kernel, times: 2),
                Place("LinuxIO/NetlinkEvents.swift", kernel),
                Place("LinuxIO/TrapRecord.swift", "constants"),
                Place("LinuxIO/WireGuardPeers.swift", kernel),
                Place("MeshNode/Token/NetworkToken.swift", "constants"),
                Place("PathDiscovery/PeerPaths.swift", lesser),
                Place("Storage/LinuxFileSystem.swift", lesser),
                Place("edgevpn-swift/Demo/DemoProbes.swift", "four bits are no negative number"),
            ])
        try expect(
            #"(repeating:\s[^,]+,\s|repeatElement\([^,]+,\s)count:\s[^,()]*(\([^()]*\)[^,()]*)*\s[-*]\s"#,
            only: [
                Place("ClusterHost/K3sDriver.swift", digits),
                Place("Cryptography/AuthenticatedEncryption.swift", lesser, times: 3),
                Place("Cryptography/BLAKE2s.swift", lesser),
                Place("DNS/NameTable+Reverse.swift", lesser),
                Place("DataPlane/StandbyTable.swift", "networks and peers have their limits"),
                Place("LinuxIO/DatagramBatch.swift", "constants"),
                Place("LinuxIO/Netlink+Addresses.swift", kernel),
                Place("MeshBase/ByteCoding.swift", lesser),
                Place("MeshBase/Time.swift", digits),
                Place("MeshNode/Token/PredecessorToken.swift", "a split has a part at least"),
                Place(
                    "MeshNode/Members/Members+PathMTU.swift",
                    "probes are longer than a frame's header"),
                Place("NetAddress/IPAddress.swift", lesser),
                Place("Storage/RegisterFile.swift", lesser),
                Place("edgevpn-swift/Output.swift", "the width is the longest cell's"),
            ])
    }
}
