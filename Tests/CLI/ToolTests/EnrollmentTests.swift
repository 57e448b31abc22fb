import Administration
import Configuration
import Enrollment
import Foundation
import MeshNode
import NetAddress
import Operations
import Pairing
import ProcessSupport
import Testing
import YAML

@Suite final class EnrollmentTests {
    private let directory: String = NSTemporaryDirectory() + "enrollment-\(UUID())"
    private var options = NewToken()

    init() throws {
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: true)
        options.nodes = "3"
        options.cidr = "10.1.0.0/16"
        options.adminKey = "\(directory)/admin.key"
    }

    deinit { try? FileManager.default.removeItem(atPath: directory) }

    @Test("A new token's admin key is saved privately, and never overwritten")
    func adminKey() throws {
        let token = try options.create()
        let path = "\(directory)/admin.key"
        #expect(throws: CommandFailure.self) { try self.options.create() }
        #expect(try AdminKeyFile.read(path).meshID == token.meshID)
        #expect(
            try FileManager.default.attributesOfItem(atPath: path)[.posixPermissions] as? Int
                == 0o600)
        #expect(TokenSummary(token).text.contains("count: 3 of 3 voters"))
    }

    @Test("Invalid token options are reported together, and no admin key is created")
    func invalidOptions() throws {
        options.mtu = "100"
        options.dht = "maybe"
        let failure = try #require(throws: CommandFailure.self) { try self.options.create() }
        #expect(failure.description.contains("--mtu") && failure.description.contains("--dht"))
        #expect(try FileManager.default.contentsOfDirectory(atPath: directory) == [])
    }

    @Test("Pairing keeps local options, adds the member as a peer, and never replaces a token")
    func pairedFiles() throws {
        let (tokenFile, config) = ("\(directory)/token", "\(directory)/config.yaml")
        try "dht: off\n".write(toFile: config, atomically: true, encoding: .utf8)
        let token = try options.create().text
        let package = PairingPackage(
            token: Array(token.utf8),
            options: [
                .init(name: "dht", values: ["public"]), .init(name: "hostname", values: ["member"]),
                .init(name: "member-port", values: ["7777"]),
            ])
        let member = try #require(IPAddress("192.0.2.1"))
        let files = PairedFiles(token: tokenFile, options: config)
        try files.store(package, from: member)
        #expect(try String(contentsOfFile: tokenFile, encoding: .utf8) == token + "\n")
        let stored = try ConfigFile(
            parsing: String(contentsOfFile: config, encoding: .utf8), path: config)
        #expect(stored.settings.mapValues(\.values) == [.dht: ["off"], .peer: ["192.0.2.1:7777"]])
        #expect(throws: ReadFailure.self) { try files.store(package, from: member) }
    }

    @Test("A guest's configuration uses the given host with the node's port")
    func guestConfiguration() throws {
        let json = """
            {"guest": {"name": "phone", "ipv4": "10.1.0.9", "ipv6": "fd00::9", "publicKey": "G", "addedBy": "a", "allowExit": false},
             "member": "alpha", "publicKey": "M", "endpoints": ["192.0.2.1:7777"], "isLocal": true,
             "networks": ["10.1.0.0/16"], "nameServers": [], "zone": "mesh.internal", "unreached": []}
            """
        let access = try JSONDecoder().decode(GuestAccessModel.self, from: Data(json.utf8))
        let endpoint = try GuestEndpoint("vpn.example.org").value(for: access)
        let text = GuestConfiguration(access, endpoint: endpoint).text(privateKey: "K")
        #expect(text.contains("PrivateKey = K\nAddress = 10.1.0.9/32, fd00::9/128\nMTU = 1280\n"))
        #expect(text.contains("\nEndpoint = vpn.example.org:7777\n"))
    }

    @Test("The largest QR code holds 425 bytes in 39 lines")
    func qrCodeSize() {
        let text = String(repeating: "a", count: 425)
        #expect(TerminalQRCode(text, .large)?.text.split(separator: "\n").count == 39)
        #expect(TerminalQRCode(text + "a", .large) == nil)
    }
}
