import ClusterHost
import ClusterModel
import Foundation
import HostNetwork
import LinuxIO
import MeshBase
import NetAddress
import Runtime
import Sandbox
import Storage
import Testing

@Suite("Validation of requests to the root helper")
struct RequestValidationTests {
    private static let state = "/var/lib/edgevpn"
    private let policy = StateFilePolicy(directory: state, dataPaths: ["/var/lib/rancher/k3s/db"])

    @Test(
        "The node can use its own state files",
        arguments: [
            FileRequest.open("\(state)/ledger", .readWrite), .open("\(state)/port.tmp", .replacing),
            .rename("\(state)/port.tmp", to: "\(state)/port"), .remove("\(state)/unknown.tmp"),
            .names(state), .status("\(state)/cluster/record"), .status("/var/lib/rancher/k3s/db"),
            .status("/"), .makeDirectory("/var/lib", mode: 0o755),
            .synchronizeDirectory("/var/lib"),
            .makeDirectory(state, mode: 0o700), .restrict(state, mode: 0o700),
            .makeDirectory("\(state)/copied.pending", mode: 0o700),
            .rename("\(state)/backups/draft.part", to: "\(state)/backups/1-2-a-b.backup"),
        ])
    func ownFiles(_ request: FileRequest) {
        #expect(policy.allows(request))
    }

    @Test(
        "No request reaches any other file",
        arguments: [
            "/etc/edgevpn/token", "ledger", "", "\(state)/../ledger", "\(state)/ledger/",
            "\(state)/backups/../cluster/a.backup", "\(state)/backups/key",
            "\(state)/cluster.seed/ca.key",
            "\(state)2/ledger", "\(state)/cluster", "\(state)/cluster/ca.key",
            "\(state)/cluster/record.tmp", "\(state)/cluster.restore", "\(state)/api-token",
            "\(state)/../a.tmp", "\(state)/cluster.left\0.tmp", "\(state)/cluster/\u{301}a.tmp",
        ])
    func otherFiles(_ path: String) {
        let own = "\(Self.state)/ledger"
        let requests: [FileRequest] = [
            .status(path), .open(path, .read), .open(path, .replacing), .remove(path), .names(path),
            .rename(own, to: path), .rename(path, to: own), .restrict(path, mode: 0o700),
            .makeDirectory(path, mode: 0o700),
        ]
        for request in requests { #expect(!policy.allows(request), "\(request)") }
    }

    @Test(
        "What the node may see stays closed, and modes are fixed",
        arguments: [
            FileRequest.open("\(state)/cluster/record", .read), .names("/var/lib"),
            .open("/var/lib/rancher/k3s/db", .read), .restrict(state, mode: 0o777),
            .restrict("/var/lib", mode: 0o700), .makeDirectory(state, mode: 0o777),
            .makeDirectory("/var/lib", mode: 0o777), .makeDirectory("\(state)/ledger", mode: 0o700),
        ])
    func modes(_ request: FileRequest) {
        #expect(!policy.allows(request))
    }

    @Test("A file that the node could have written is recognized, also behind a link")
    func forgedFiles() throws {
        let directory = NSTemporaryDirectory() + "forged-\(UUID().uuidString)"
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: false)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        #expect(mkdir("\(directory)/backup", 0o700) == 0)
        let modes: [String: mode_t] = [
            "ledger": 0o700, "k3s": 0o755, "open": 0o666, "group": 0o660, "backup/peers": 0o600,
            "deleted": 0o600,
        ]
        for (name, mode) in modes {
            try SystemFile.write("", to: "\(directory)/\(name)")
            chmod("\(directory)/\(name)", mode)
        }
        #expect(symlink("ledger", "\(directory)/link") == 0)
        #expect(link("\(directory)/ledger", "\(directory)/hard") == 0)
        let files = (Array(modes.keys) + ["link", "hard"]).map {
            ($0, open("\(directory)/\($0)", O_RDONLY))
        }
        defer { for (_, descriptor) in files { close(descriptor) } }
        unlink("\(directory)/deleted")
        func accepted(user: UInt32, group: UInt32) -> Set<String> {
            let shared = StateFilePolicy(directory: directory, dataPaths: []).writablePaths
            let policy = InputFilePolicy(user: user, group: group, sharedFiles: shared)
            return Set(files.filter { (try? policy.check($1, path: $0)) != nil }.map(\.0))
        }
        #expect(accepted(user: geteuid() + 1, group: getegid() + 1) == ["k3s", "group"])
        #expect(accepted(user: geteuid() + 1, group: getegid()) == ["k3s"])
        #expect(accepted(user: geteuid(), group: getegid()) == [])
    }

    @Test("Another Unicode form of the state directory is another directory")
    func unicodeForms() {
        let policy = StateFilePolicy(directory: "/K", dataPaths: [])
        #expect(policy.allows(.remove("/K/ledger")) && !policy.allows(.remove("/\u{212A}/ledger")))
    }

    @Test("A host request must concern the node's own interface")
    func interfaces() throws {
        var intent = HostIntent(interface: "edgevpn0")
        #expect(HostRequest.create(intent).isValid(interface: "edgevpn0"))
        #expect(HostRequest.create(nil).isValid(interface: nil))
        for request in [HostRequest.create(intent), .update(intent)] {
            #expect(!request.isValid(interface: "eth0") && !request.isValid(interface: nil))
        }
        intent.addresses = [try #require(InterfaceAddress(.v4(1), prefixLength: 32))]
        #expect(HostRequest.update(intent).isValid(interface: "edgevpn0"))
        intent.addresses[0].prefixLength = 33
        #expect(!HostRequest.update(intent).isValid(interface: "edgevpn0"))
    }

    @Test("A decoded intent has no tunnel, whose routes could go to any table")
    func tunnels() {
        var intent = HostIntent(interface: "edgevpn0")
        intent.tunnel = TunnelIntent(routes: [], table: 254, hasRules: true)
        #expect(HelperChannel.Message(call: 1, intent).value() == HostIntent(interface: "edgevpn0"))
    }

    @Test(
        "Names that end up in files and arguments have only the characters of a hostname",
        arguments: [
            ("web-1a67f0", true), ("10.in-addr.arpa", true), ("_tcp.Lab", true), ("a\nb: c", false),
            ("a b", false), ("$(id)", false), ("--flag", false), ("../a", false), ("a/b", false),
            ("a\"", false), ("é", false), (String(repeating: "a", count: 400), false),
        ])
    func names(_ name: String, isAccepted: Bool) {
        let resolver = ResolverSettings(
            choice: .auto, isAutomatic: false, interface: nil, zone: name, reverseZones: [])
        for request in [HostRequest.setResolver(resolver), .setDNSServers([], suffixes: [name])] {
            #expect(request.isValid(interface: nil) == isAccepted)
        }
        let node = NodeID(.zero)
        let identities = [(name, "a"), ("a", name)].map {
            HostIdentity(name: $0, node: node, ipv4: .v4(1), ipv6: .v6(0, 1), dnsName: $1)
        }
        let cluster = ClusterIdentity(generation: 1, caHash: .zero)
        for identity in identities {
            let grant = GrantDelivery(sealed: [], nonce: [], identity: identity, cluster: cluster)
            let commands: [HostCommand] = [
                .found(identity, generation: 1, deadline: .zero), .makeRequest(identity),
                .startJoined(grant), .startAgent(grant),
            ]
            for command in commands {
                #expect(DatastoreRequest.execute(command).isValid == isAccepted)
            }
        }
        let reissue = DatastoreRequest.updateCertificate(node: node, ipv6: .v6(0, 1), dnsName: name)
        #expect(reissue.isValid == isAccepted)
    }

    @Test(
        "A path is one line and not an option",
        arguments: [("/my snapshots/é.db", true), ("--help", false), ("/a\nstage=held", false)])
    func paths(_ path: String, isAccepted: Bool) {
        let note = RestoreCheckpoint(
            number: 1, restorer: NodeID(.zero), stage: .held, snapshot: path)
        let requests: [DatastoreRequest] = [
            .maintain(.checkSnapshot(path, allowsForeign: false)),
            .maintain(.reset(snapshot: path, number: 1)), .maintain(.save(note)),
            .maintain(.checkBinary(path: path, hash: nil)),
            .maintain(.install(path: path, hash: .zero)),
        ]
        for request in requests { #expect(request.isValid == isAccepted) }
    }

    @Test(
        "The account is edgevpn-swift's, unless that is missing or root",
        arguments: [
            ("root:x:0:0::/:\nedgevpn-swift:x:990:991::/:", 990, 991), ("", 65_523, 65_523),
            ("edgevpn-swift:x:0:5::/:", 65_523, 65_523),
            ("edgevpn-swift2:x:7:7::/:", 65_523, 65_523),
        ] as [(String, UInt32, UInt32)])
    func accounts(_ text: String, user: UInt32, group: UInt32) {
        #expect(Sandbox.account(inPasswordFile: text) == (user, group))
    }

    @Test("The channel carries descriptors, and ends at a message that is too large")
    func channel() throws {
        var ends: [Int32] = [-1, -1]
        try #require(socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0, &ends) == 0)
        let (node, helper) = (HelperChannel(socket: ends[0]), HelperChannel(socket: ends[1]))
        #expect(node.send(HelperChannel.Message(call: 7, "text", descriptors: [ends[0]])))
        let message = try #require(helper.receive())
        #expect(message.call == 7 && message.value() == "text" && message.descriptors.count == 1)
        #expect(message.value(as: HelperRequest.self) == nil)
        for descriptor in message.descriptors { close(descriptor) }
        #expect(write(ends[0], [UInt8](repeating: 0x7F, count: 9), 9) == 9)
        #expect(helper.receive() == nil)
        withExtendedLifetime(node) {}
    }
}
