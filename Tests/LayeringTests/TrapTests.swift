import Foundation
import Testing

/// A trap terminates the node, so no untrusted value may cause one, whether it comes from a
/// datagram, a frame, a ledger entry, a name, a gateway, a resolver, a file or a request.
///
/// These tests search for expressions that can trap, and list each with the reason why input cannot
/// trigger it. Prefer a guard that rejects the value to a new row.
@Suite("Untrusted input cannot cause a trap")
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
        .filter { !$0.hasPrefix("Sources/Node/Simulator/") }

    /// `Module/File.swift`, whatever the group and the subfolder.
    private static func name(of path: String) -> String {
        let parts = path.split(separator: "/")
        return "\(parts[2])/\(parts[parts.count - 1])"
    }

    /// Compares the matches in the sources with the allowed ones.
    private func expect(_ pattern: String, only allowed: [Place]) throws {
        let pattern = try Regex(pattern)
        try expect(only: allowed) { _, line in line.contains(pattern) }
    }

    private func expect(
        only allowed: [Place], where canTrap: (_ path: String, _ line: String) -> Bool
    ) throws {
        var locations = Dictionary(uniqueKeysWithValues: allowed.map { ($0.file, $0) })
        for path in TrapTests.sources {
            let lines = try SourceTree.code(path).enumerated().filter { canTrap(path, $0.element) }
            let location = locations.removeValue(forKey: TrapTests.name(of: path))
            #expect(
                lines.count == location?.count ?? 0,
                """
                \(path), line \(lines.map { "\($0.offset + 1)" }.joined(separator: ", ")), can \
                trap; \(location.map { "\($0.count) are listed: \($0.reason)" } ?? "add a guard, or list it here with a reason")
                """)
        }
        #expect(
            locations.isEmpty,
            "remove the rows of files that no longer exist: \(locations.keys.sorted())"
        )
    }

    @Test("Product code has no force unwraps, try! or as!")
    func noForceUnwrapsOrCasts() throws {
        try expect(#"\b(try|as)!|[\w\)\]]!([\s\.,:\)\]\[\?]|$)"#, only: [])
    }

    @Test("No precondition depends on untrusted input")
    func noPreconditionsOnUntrustedInput() throws {
        let encoded = "encodes a value that was bounded when it was read or created"
        let system = "an essential system resource is unavailable"
        let own = "constants and locally computed values"
        try expect(
            #"\b(precondition|preconditionFailure|fatalError|assert|assertionFailure)\("#,
            only: [
                Place("ClusterHost/ClusterExecutor.swift", system),
                Place("ClusterHost/HostFiles.swift", system),
                Place("Runtime/NodeStore.swift", own),
                Place("ClusterPlan/BackupSection.swift", own),
                Place("Consensus/Appointment.swift", own, times: 2),
                Place("Consensus/Ballot.swift", encoded),
                Place(
                    "Consensus/Founding+Invariants.swift",
                    "a node stops rather than break its own promise", times: 2),
                Place("Consensus/Founding+Ownership.swift", encoded),
                Place("Consensus/SplitBrainChoice.swift", own),
                Place("Consensus/FoundingMessage.swift", encoded, times: 2),
                Place("Consensus/FoundingReset.swift", own, times: 2),
                Place("Consensus/GenesisPolicy.swift", encoded),
                Place("Consensus/LeaseManager+Sessions.swift", "the API rejects such names"),
                Place(
                    "Consensus/LeaseManager+Voting.swift", "the decoder reads a value by its key"),
                Place("Consensus/LeaseMessage.swift", encoded),
                Place("Consensus/LeaseVoters.swift", "the caller has compared the epochs"),
                Place("Cryptography/AuthenticatedEncryption.swift", own, times: 4),
                Place("Cryptography/BLAKE2s.swift", own),
                Place("Cryptography/Curve25519.swift", own, times: 3),
                Place(
                    "Cryptography/PacketKey.swift", "a suite is chosen only if both ends have it"),
                Place("Cryptography/SecretBytes.swift", system, times: 3),
                Place(
                    "Cryptography/SecretStream.swift", "the caller reads exactly that many bytes"),
                Place("DataPlane/EventRing.swift", own),
                Place("DataPlane/PacketPlane.swift", own, times: 3),
                Place("DataPlane/PacketWorker.swift", own),
                Place("Kademlia/MutableItem.swift", own),
                Place("Ledger/AddressCandidates.swift", "the token parser rejects other ranges"),
                Place("Ledger/LedgerTypes.swift", own),
                Place("LinuxIO/DatagramBatch.swift", own, times: 2),
                Place("LinuxIO/SystemRandom.swift", system, times: 2),
                Place("Membership/IssuerDelegation.swift", own, times: 2),
                Place("Membership/MeshAddressing.swift", own, times: 2),
                Place("Membership/RevocationList.swift", "only the command writes lists"),
                Place("MeshBase/BoundedDeque.swift", own),
                Place("MeshBase/ByteCoding.swift", encoded, times: 2),
                Place("MeshBase/Time.swift", own),
                Place("MeshNode/ControlFrame.swift", encoded),
                Place("PathDiscovery/PathFinder.swift", encoded),
                Place("Runtime/ControlThread.swift", own),
                Place("Storage/FileLayout.swift", own),
                Place("Storage/RegisterFile.swift", own),
            ])
    }

    /// Sums, products, ranges, subscripts, counts and conversions of ``UntrustedNumbers``.
    @Test("Untrusted numbers are bounded before they are used in arithmetic")
    func untrustedNumbersAreBounded() throws {
        let compared = "the line or a guard before it compares the number"
        let widened = "the result has more bits"
        let half = "the decoder accepts only the lower half of the type's range"
        let positive = "the decoder rejects generation 0"
        let chain = "epochs count the links of a chain, which has 1,024 at most"
        let key = "the key of a dictionary"
        let counted = "a local counter that starts at 1"
        let namesake = "a local value that has the same name"
        let clamped = "conversions that clamp or keep the bit pattern, and compared counts"
        let numbers = try UntrustedNumbers(in: TrapTests.sources)
        let allowed = [
            Place(
                "Administration/AdminSession+Members.swift", "a 32-bit count times a day at most"),
            Place("ClusterPlan/BackupID.swift", compared),
            Place("Runtime/BackupStore.swift", widened),
            Place("Consensus/Founding+Policies.swift", half),
            Place("AccessPolicy/ResolvedPolicy+Coding.swift", clamped, times: 4),
            Place("AdminLog/AdminBody.swift", "\(clamped); sums of 16-bit numbers", times: 4),
            Place("AdminLog/AdminBody+Extensions.swift", clamped),
            Place("AdminLog/AdminEntry.swift", clamped, times: 6),
            Place("AdminLog/AdminLogFile.swift", clamped, times: 4),
            Place("AdminLog/AdminLogInstance+Owners.swift", key),
            Place("AdminLog/AdminLogMessage.swift", clamped, times: 4),
            Place("AdminLog/AdminLogPull.swift", key),
            Place("Sandbox/HelperChannel.swift", compared),
            Place("AdminLog/AdminReplica.swift", "\(key); widened", times: 2),
            Place("AdminLog/AdminSigner.swift", clamped, times: 3),
            Place("AdminLog/AdminState+Checkpoints.swift", compared),
            Place("AdminLog/AdminState+Invitations.swift", "\(clamped); \(key)", times: 2),
            Place("AdminLog/AdminState+Queries.swift", key, times: 2),
            Place("AdminLog/Checkpoint.swift", clamped, times: 4),
            Place("LinuxIO/StreamSocket.swift", "a constant"),
            Place("AdminLog/AdminState.swift", "\(key); widened", times: 4),
            Place("ClusterHost/SystemdService.swift", compared),
            Place("ClusterPlan/ObservedDatastore.swift", namesake),
            Place("ClusterPlan/MaintenanceReport.swift", widened),
            Place("Consensus/Founding+Certificates.swift", half),
            Place("Consensus/Founding+Invariants.swift", positive),
            Place("Consensus/Founding+Proposing.swift", compared),
            Place("Consensus/Founding+Takeover.swift", half),
            Place("Consensus/Founding+Voting.swift", widened),
            Place("Consensus/GenesisPolicy.swift", "minutes beyond a month are rejected"),
            Place("Consensus/LeaseManager+Limits.swift", compared),
            Place("Consensus/LeaseManager+Rounds.swift", "compared before; " + chain, times: 3),
            Place("Consensus/LeaseManager+Voters.swift", chain, times: 2),
            Place(
                "Consensus/LeaseManager+Voting.swift",
                "widened, or made of a generation; " + positive, times: 2),
            Place("Consensus/LeaseVoters.swift", chain, times: 4),
            Place("DNS/DNSReader.swift", "the highest byte of four"),
            Place("DNS/NamePattern.swift", "the parser compares the two", times: 2),
            Place("DNS/UpstreamReply.swift", "offsets at which the decoder has read", times: 2),
            Place("DataPlane/ChannelTable.swift", widened),
            Place("DataPlane/PacketPlane.swift", namesake),
            Place("Kademlia/KRPCMessage+Encoding.swift", "a port is widened; " + key, times: 3),
            Place(
                "Kademlia/Rendezvous.swift", "widened, compared before, or this machine's clock",
                times: 4),
            Place("ClusterPlan/RestoreCoordinator.swift", compared),
            Place("Kademlia/RendezvousSlot.swift", namesake),
            Place("Kademlia/DHTAgent.swift", "this machine's clock"),
            Place("Kademlia/SignalSlot.swift", "widened, or this machine's clock", times: 2),
            Place("MeshNode/Sightings.swift", "\(key); widened", times: 3),
            Place("Ledger/LedgerState+Accepting.swift", key, times: 2),
            Place("Ledger/LedgerMessage.swift", compared),
            Place("MeshBase/Time.swift", compared, times: 2),
            Place("MeshNode/GuestEntry.swift", key),
            Place("MeshNode/Trust.swift", counted),
            Place("NetAddress/IPAddress.swift", widened),
            Place("NetAddress/IPPrefix.swift", "a length is compared with its family's", times: 2),
            Place("Operations/ClusterModel.swift", widened),
            Place("Operations/ShowCluster.swift", widened),
            Place("Pairing/Configurator.swift", "bytes are joined"),
            Place(
                "PathDiscovery/MemberMessages.swift", "compared before, or counted here; " + key,
                times: 7),
            Place("PathDiscovery/CloneTable.swift", key, times: 3),
            Place("PathDiscovery/UPnP.swift", compared),
            Place("DNSService/DNSServerLoop.swift", key),
            Place("Runtime/NodeStore.swift", counted),
            Place("Tunnel/TunnelDescription.swift", namesake, times: 3),
            Place("Storage/Completion.swift", namesake),
            Place("Storage/LedgerFile.swift", counted),
            Place("WireGuard/TunnelDevice+Receive.swift", key, times: 2),
            Place("Enrollment/TokenSummary.swift", widened),
        ]
        try expect(only: allowed, where: numbers.areComputedWith)
    }

    /// `prefix(-1)` traps, and so does creating an array with a negative count.
    @Test("Computed counts cannot be negative")
    func countsAreNotNegative() throws {
        let lesser = "the line or the guard above compares the two"
        let kernel = "lengths of the kernel's own messages, compared above"
        let digits = "pads a number that has fewer digits"
        try expect(
            #"\.(prefix|suffix|drop(First|Last)|remove(First|Last))\(([^()]|\([^()]*\))*(\w|\([^()]*\))\s[-*]\s"#,
            only: [
                Place("AdminLog/AdminLogInstance.swift", "a positive constant"),
                Place("ClusterHost/IdleConnections.swift", "a positive constant"),
                Place("ClusterHost/BackupSeed.swift", "a read returns at most the count"),
                Place("Consensus/LeaseVoters.swift", lesser),
                Place("DNS/DNSWriter.swift", lesser),
                Place("Kademlia/RoutingTable.swift", lesser),
                Place("LinuxIO/NetlinkAttributes.swift", kernel, times: 2),
                Place("LinuxIO/NetlinkMessages.swift", kernel),
                Place("LinuxIO/CrashRecord.swift", "constants"),
                Place("MeshNode/Calls.swift", "an index below partLimit, times a constant"),
                Place("MeshNode/NetworkToken.swift", "constants"),
                Place("PathDiscovery/PeerPaths.swift", lesser),
                Place("Storage/LinuxFileSystem.swift", lesser),
                Place("YAML/YAMLEvents.swift", "line numbers start at 1"),
                Place("Demo/DemoProbes.swift", "a four-bit field is never negative"),
            ])
        try expect(
            #"(repeating:\s[^,]+,\s|repeatElement\([^,]+,\s)count:\s[^,()]*(\([^()]*\)[^,()]*)*\s[-*]\s"#,
            only: [
                Place("Cryptography/AuthenticatedEncryption.swift", lesser, times: 3),
                Place("Cryptography/BLAKE2s.swift", lesser),
                Place("Cryptography/SecretStream.swift", lesser),
                Place("DNS/NameTable+Reverse.swift", lesser),
                Place("DataPlane/StandbyTable.swift", "networks and peers have their limits"),
                Place("LinuxIO/DatagramBatch.swift", "constants"),
                Place("LinuxIO/Netlink+Addresses.swift", kernel),
                Place("MeshBase/ByteCoding.swift", lesser),
                Place("MeshBase/Time.swift", digits),
                Place("MeshNode/EdgevpnToken.swift", "a split has at least one part"),
                Place(
                    "MeshNode/PathMTUProber.swift",
                    "probes are longer than a frame's header"),
                Place("NetAddress/IPAddress.swift", lesser),
                Place("ProcessSupport/Terminal.swift", "the width is the longest cell's"),
            ])
    }
}
