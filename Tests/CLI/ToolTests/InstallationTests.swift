import Configuration
import Foundation
import Installer
import MeshBase
import MeshNode
import ProcessSupport
import Testing

@Suite(.serialized) final class InstallationTests {
    private let root: String = NSTemporaryDirectory() + "installation-\(UUID())"

    init() throws {
        try FileManager.default.createDirectory(atPath: root, withIntermediateDirectories: true)
    }

    deinit { try? FileManager.default.removeItem(atPath: root) }

    private func newToken(seed: UInt64 = 1) throws -> String {
        var random = SeededGenerator(seed: seed)
        return try NetworkToken.make(TokenRequest(), random: &random).token.text
    }

    private func read(_ path: String) throws -> String {
        try String(contentsOfFile: root + path, encoding: .utf8)
    }

    @Test(
        "A second install cannot replace the token or the options, and uninstall removes all files")
    func installAndUninstall() throws {
        let installation = Installation(
            root: root, layout: .local, documents: [("man/page", "text")])
        func install(_ flags: [NodeOption: [String]]) throws {
            try installation.install(flags: flags, configFile: nil, k3s: K3sFiles())
        }
        let token = try newToken()
        try install([.token: [token], .hostname: ["alpha"]])
        #expect(try read("/usr/local/share/man/page") == "text")
        for flags: [NodeOption: [String]] in [
            [.token: [try newToken(seed: 2)]], [.hostname: ["beta"]],
        ] {
            let failure = #expect(throws: CommandFailure.self) { try install(flags) }
            #expect(failure?.code == .refusedForSafety)
        }
        #expect(try read(InstalledService.tokenFile) == token + "\n")
        #expect(try read(InstalledService.configFile).contains("\nhostname: \"alpha\"\n"))
        #expect(try !read(InstalledService.configFile).contains(token))
        try installation.uninstall()
        #expect(try FileManager.default.contentsOfDirectory(atPath: root) == [])
    }

    @Test("A second install with the original token keeps the token that the node has stored")
    func keepsTokenAfterBootstrap() throws {
        let installation = Installation(root: root, layout: .local, documents: [])
        let original = try newToken()
        try installation.install(flags: [.token: [original]], configFile: nil, k3s: K3sFiles())
        let stored = try #require(NetworkToken(parsing: original).afterBootstrap).text + "\n"
        try stored.write(
            toFile: root + InstalledService.tokenFile, atomically: false, encoding: .utf8)
        try installation.install(flags: [.token: [original]], configFile: nil, k3s: K3sFiles())
        #expect(try read(InstalledService.tokenFile) == stored)
    }

    @Test("The unit waits for the state directory's disk, and leaves the directory to the node")
    func unitLeavesStateDirectoryToNode() throws {
        try FileManager.default.createDirectory(
            atPath: root + "/usr/lib/systemd/systemd", withIntermediateDirectories: true)
        try Installation(root: root, layout: .local, documents: [])
            .install(flags: [.token: [try newToken()]], configFile: nil, k3s: K3sFiles())
        let unit = try read("/etc/systemd/system/edgevpn-swift.service")
        #expect(unit.contains("\nRequiresMountsFor=/var/lib/edgevpn\n"))
        #expect(!unit.contains("StateDirectory"))
        #expect(unit.contains("\nWants=remote-fs-pre.target\nBefore=remote-fs-pre.target\n"))
        #expect(unit.contains("\nWants=edgevpn-swift-guard.service\n"))
        let boot = try read("/etc/systemd/system/edgevpn-swift-guard.service")
        #expect(boot.contains("\nWants=network-pre.target\nBefore=network-pre.target "))
        let wait = try read("/etc/systemd/system/edgevpn-swift-wait@.service")
        #expect(wait.contains("\nExecStart=/usr/local/bin/edgevpn-swift wait-for %i\n"))
    }

    @Test("install rejects an edgevpn token that lost its end")
    func truncatedToken() throws {
        var random = SeededGenerator(seed: 1)
        let token = Data(EdgevpnToken.newFile(random: &random).utf8).base64EncodedString()
        let failure = #expect(throws: CommandFailure.self) {
            try Installation(root: root, layout: .local)
                .install(
                    flags: [.token: [String(token.prefix(400))]], configFile: nil, k3s: K3sFiles())
        }
        #expect(failure?.description.contains("lost its end") == true)
    }

    @Test("The generated configuration file sets the given options and comments out the others")
    func configFile() throws {
        let text = ServiceConfigFile.text([.peer: ["a.example:1", "b.example:2"]])
        let file = ConfigFile(parsing: text, path: "file")
        #expect(file.problems.isEmpty)
        #expect(file.settings.mapValues(\.values) == [.peer: ["a.example:1", "b.example:2"]])
        #expect(text.contains("\n#mdns: true\n"))
        #expect(!text.contains("#token"))
    }

    @Test("An image archive that K3s would ignore is rejected")
    func imageArchive() throws {
        for name in ["images.zip", "images.tar.zst"] {
            try Data(count: 64).write(to: URL(fileURLWithPath: "\(root)/\(name)"))
        }
        try K3sFiles(k3sImages: ["\(root)/images.tar.zst"]).check()
        #expect(throws: CommandFailure.self) {
            try K3sFiles(k3sImages: ["\(self.root)/images.zip"]).check()
        }
    }

    @Test("The man page escapes text that roff would interpret")
    func manualPage() {
        let page = ManualPage.text(abstract: "", help: "", commands: [("up", ".dot --flag a\\b")])
        #expect(page.contains(".SH \"UP\"\n.nf\n\\&.dot \\-\\-flag a\\eb\n.fi\n"))
    }
}
