import Foundation
import Prerequisites
import Testing

@Suite("install and uninstall with --root", .needsReleaseBuild)
struct InstallTests {
    /// Creates a root with systemd in `directory`, and a token file next to it.
    private func makeRoot(_ directory: String) throws -> (root: String, token: String) {
        let root = "\(directory)/root"
        try FileManager.default.createDirectory(
            atPath: "\(root)/usr/lib/systemd", withIntermediateDirectories: true)
        try Data().write(to: URL(fileURLWithPath: "\(root)/usr/lib/systemd/systemd"))
        let token = try Program.run(["token", "new", "--nodes", "3"])
        try #require(token.code == 0)
        try Data(token.output.utf8).write(to: URL(fileURLWithPath: "\(directory)/token"))
        return (root, "\(directory)/token")
    }

    private func files(below root: String) -> Set<String> {
        Set(FileManager.default.enumerator(atPath: root)?.compactMap { $0 as? String } ?? [])
    }

    private func text(_ path: String) throws -> String {
        try String(contentsOfFile: path, encoding: .utf8)
    }

    @Test("uninstall removes all installed files and reports what it keeps")
    func uninstallRemovesInstalledFiles() throws {
        try Program.withDirectory { directory in
            let (root, token) = try makeRoot(directory)
            let before = files(below: root)
            let installed = try Program.run([
                "install", "--root", root, "--token-file", token, "--cluster", "etcd", "--peer",
                "a.example:7001", "--peer", "[fd00::1]:7001",
            ])
            #expect(installed.code == 0, "\(installed.errors)")
            #expect(try Program.mode(of: "\(root)/etc/edgevpn") == 0o700)
            #expect(try Program.mode(of: "\(root)/etc/edgevpn/token") == 0o600)
            #expect(try text("\(root)/etc/edgevpn/token") == text(token))
            let program = "\(root)/usr/local/bin/edgevpn-swift"
            #expect(FileManager.default.contentsEqual(atPath: program, andPath: Program.path))
            let unit = try text("\(root)/etc/systemd/system/edgevpn-swift.service")
            #expect(unit.contains("ExecStart=/usr/local/bin/edgevpn-swift up --config /etc/"))
            let options = try text("\(root)/etc/edgevpn/config.yaml")
            #expect(options.contains("\ncluster: \"etcd\"\n"))
            #expect(options.contains("\npeer:\n  - \"a.example:7001\"\n  - \"[fd00::1]:7001\"\n"))

            let state = "\(root)/var/lib/edgevpn"
            try FileManager.default.createDirectory(
                atPath: state, withIntermediateDirectories: true)
            let removed = try Program.run(["uninstall", "--root", root])
            #expect(removed.code == 0 && removed.output.contains("left: \(state)"))
            #expect(
                files(below: root).subtracting(before) == ["var", "var/lib", "var/lib/edgevpn"])
        }
    }

    @Test("uninstall keeps and reports a token that existed before the installation")
    func remainingToken() throws {
        try Program.withDirectory { directory in
            let (root, token) = try makeRoot(directory)
            let paired = "\(root)/etc/edgevpn/token"
            try FileManager.default.createDirectory(
                atPath: "\(root)/etc/edgevpn", withIntermediateDirectories: true)
            try FileManager.default.copyItem(atPath: token, toPath: paired)
            #expect(try Program.run(["install", "--root", root]).code == 0)
            let removed = try Program.run(["uninstall", "--root", root])
            #expect(removed.code == 0 && removed.output.contains("left: \(paired)"))
            #expect(try text(paired) == text(token))
        }
    }

    @Test("install copies the K3s files, and uninstall removes them and the start check")
    func installsAndUninstallsK3sFiles() throws {
        try Program.withDirectory { directory in
            let (root, token) = try makeRoot(directory)
            let script = "#!/bin/sh\n" + String(repeating: "#", count: 100)
            for name in ["k3s", "k3s-airgap-images-amd64.tar.zst", "images"] {
                try Data(script.utf8).write(to: URL(fileURLWithPath: "\(directory)/\(name)"))
            }
            // Settings from other sources must be kept.
            let settings = "\(root)/etc/conf.d/k3s"
            let dropIn = "\(root)/etc/systemd/system/k3s.service.d/90-edgevpn.conf"
            let gate = """
                # edgevpn-swift: begin (changes here are lost)
                gate
                # edgevpn-swift: end

                """
            for (path, content) in [(settings, "export A=1\n" + gate), (dropIn, "[Service]\n")] {
                let url = URL(fileURLWithPath: path)
                try FileManager.default.createDirectory(
                    at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
                try Data(content.utf8).write(to: url)
            }

            let words = ["install", "--root", root, "--token-file", token, "--cluster", "k3s"]
            let before = files(below: root)
            for bad in [["--k3s", token], ["--k3s-images", "\(directory)/images"]] {
                let outcome = try Program.run(words + bad)
                #expect(outcome.code == 2 && outcome.errors.contains(bad[0]))
                #expect(files(below: root) == before)
            }
            let images = "k3s-airgap-images-amd64.tar.zst"
            let installed = try Program.run(
                words + ["--k3s", "\(directory)/k3s", "--k3s-images", "\(directory)/\(images)"])
            #expect(installed.code == 0, "\(installed.errors)")
            #expect(try text("\(root)/usr/local/bin/k3s") == script)
            #expect(try Program.mode(of: "\(root)/usr/local/bin/k3s") == 0o755)
            #expect(try text("\(root)/var/lib/rancher/k3s/agent/images/\(images)") == script)

            #expect(try Program.run(["uninstall", "--root", root]).code == 0)
            #expect(try text(settings) == "export A=1\n")
            let gone = "etc/systemd/system/k3s.service.d"
            #expect(files(below: root) == before.subtracting([gone, gone + "/90-edgevpn.conf"]))
        }
    }

    @Test("A second install keeps the token and the options")
    func secondInstallationKeepsTokenAndOptions() throws {
        try Program.withDirectory { directory in
            let (root, token) = try makeRoot(directory)
            let words = ["install", "--root", root, "--token-file", token, "--listen", "7001"]
            #expect(try Program.run(words).code == 0)
            let options = try text("\(root)/etc/edgevpn/config.yaml")
            #expect(try Program.run(words).code == 0)
            #expect(try Program.run(["install", "--root", root]).code == 0)
            #expect(try text("\(root)/etc/edgevpn/config.yaml") == options)

            let other = try Program.run(["install", "--root", root, "--listen", "7002"])
            #expect(other.code == 3 && other.errors.contains("config.yaml"))
            #expect(try text("\(root)/etc/edgevpn/config.yaml") == options)
        }
    }

    @Test(
        "With a package, install only saves the token and the options, and enables the service",
        arguments: ["systemd", "OpenRC"])
    func configuresPackage(_ manager: String) throws {
        try Program.withDirectory { directory in
            let (root, token) = try makeRoot(directory)
            let install: [String] = ["install", "--root", root]
            try #require(try Program.run(install + ["--as-package"]).code == 0)
            var links = ["etc/systemd/system/multi-user.target.wants/edgevpn-swift.service"]
            if manager == "OpenRC" {
                try FileManager.default.removeItem(atPath: "\(root)/usr/lib")
                try FileManager.default.moveItem(
                    atPath: "\(root)/usr/share/edgevpn-swift/init.d", toPath: "\(root)/etc/init.d")
                links = [
                    "etc/runlevels/default/edgevpn-swift", "etc/runlevels/boot/edgevpn-swift-guard",
                ]
            }
            let packaged = try inodes(below: root)
            let join: [String] = install + ["--token-file", token, "--listen", "7001"]
            #expect(try Program.run(join).code == 0)
            let dropIn = "etc/edgevpn/config.d/10-install.yaml"
            let changed = try inodes(below: root).filter { packaged[$0.key] != $0.value }.keys
            #expect(
                Set(changed.filter { path in !links.contains { $0.hasPrefix("\(path)/") } })
                    == Set(links + [dropIn, "etc/edgevpn/token"]))
            #expect(try Program.mode(of: "\(root)/etc/edgevpn/token") == 0o600)

            #expect(try Program.run(install + ["--cluster", "etcd"]).code == 0)
            #expect(
                try text("\(root)/\(dropIn)").hasSuffix("listen: \"7001\"\ncluster: \"etcd\"\n"))

            let joined = try inodes(below: root)
            #expect(try Program.run(join).output == "already installed; nothing changed\n")
            let conflict = try Program.run(install + ["--cluster", "k3s", "--site", "shop"])
            #expect(conflict.code == 3 && conflict.errors.contains("already sets cluster"))
            #expect(try Program.run(["uninstall", "--root", root]).code == 3)
            try Data().write(to: URL(fileURLWithPath: "\(root)/usr/bin/edgevpn-swift"))
            let foreign = try Program.run(install + ["--site", "shop"])
            #expect(foreign.code == 3 && foreign.errors.contains("another build"))
            #expect(try inodes(below: root) == joined)
        }
    }

    /// Maps each file and link to its inode, which a rewrite changes.
    private func inodes(below root: String) throws -> [String: Int?] {
        try Dictionary(
            uniqueKeysWithValues: files(below: root).map {
                let attributes = try FileManager.default.attributesOfItem(atPath: "\(root)/\($0)")
                return ($0, attributes[.systemFileNumber] as? Int)
            })
    }

    @Test("A repeated install writes only the files that differ, and does not enable the service")
    func repeatedInstall() throws {
        try Program.withDirectory { directory in
            let (root, token) = try makeRoot(directory)
            let images = URL(fileURLWithPath: "\(directory)/images.tar")
            try Data(count: 100_000).write(to: images)
            let words = [
                "install", "--root", root, "--token-file", token, "--k3s-images", images.path,
            ]
            try #require(try Program.run(words).code == 0)
            let link = "\(root)/etc/systemd/system/multi-user.target.wants/edgevpn-swift.service"
            try FileManager.default.removeItem(atPath: link)
            let before = try inodes(below: root)
            #expect(!before.values.contains(nil))
            #expect(try Program.run(words).output == "already installed; nothing changed\n")
            #expect(try inodes(below: root) == before)

            // The size stays the same, and only the last byte differs.
            try (Data(count: 99_999) + [1]).write(to: images)
            chmod("\(root)/usr/local/bin/edgevpn-swift", 0o700)
            let changed = [
                "usr/local/bin/edgevpn-swift", "var/lib/rancher/k3s/agent/images/images.tar",
            ]
            let output = try Program.run(words).output
            #expect(output == changed.map { "updated \(root)/\($0)\n" }.joined())
            #expect(try inodes(below: root).filter { before[$0] != $1 }.keys.sorted() == changed)
        }
    }

    @Test("uninstall disables the services that have a start gate, and no others")
    func gatedServicesAreDisabled() throws {
        try Program.withDirectory { root in
            let gate = """
                # edgevpn-swift: begin (changes here are lost)
                gate # edgevpn-swift: start gate
                # edgevpn-swift: end

                """
            let wants = "etc/systemd/system/multi-user.target.wants"
            let gated = ["\(wants)/k3s.service", "etc/runlevels/default/k3s-agent"]
            let others = ["\(wants)/k0sworker.service", "etc/runlevels/default/sshd"]
            let gates = [
                "etc/systemd/system/k3s.service.d/90-edgevpn.conf", "etc/rancher/k3s/k3s-agent.env",
                "etc/systemd/system/k0sworker.service.d/override.conf",
            ]
            for path in gated + others + gates + ["etc/init.d/k3s-agent", "etc/init.d/sshd"] {
                let url = URL(fileURLWithPath: "\(root)/\(path)")
                try FileManager.default.createDirectory(
                    at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
                try Data(gate.utf8).write(to: url)
            }
            let removed = try Program.run(["uninstall", "--as-package", "--root", root])
            #expect(removed.code == 0)
            #expect(removed.output.contains("disabled k3s,"))
            #expect(removed.output.contains("disabled k3s-agent,"))
            #expect(files(below: root).intersection(gated + others) == Set(others))
        }
    }

    @Test(
        "install changes nothing after a usage error",
        arguments: [["--cluster", "nonsense"], ["--listen", "high"], []])
    func usageErrorInstallsNothing(_ options: [String]) throws {
        try Program.withDirectory { directory in
            let (root, token) = try makeRoot(directory)
            let before = files(below: root)
            let given = options.isEmpty ? [] : ["--token-file", token]
            let outcome = try Program.run(["install", "--root", root] + given + options)
            #expect(outcome.code == 2 && !outcome.errors.isEmpty)
            #expect(files(below: root) == before)
            #expect(try Program.run(["uninstall", "--root", root]).code == 1)
        }
    }

    /// The file lists the same options as `help up`, except for the token.
    @Test("The package's configuration file documents every option")
    func packagedConfigDocumentsEveryOption() throws {
        try Program.withDirectory { root in
            #expect(try Program.run(["install", "--as-package", "--root", root]).code == 0)
            let lines = try text("\(root)/etc/edgevpn/config.yaml").split(separator: "\n")
            #expect(lines.allSatisfy { $0.hasPrefix("#") })
            #expect(try Program.mode(of: "\(root)/etc/edgevpn/config.d") == 0o755)
            #expect(lines.contains { $0.contains("subnet") && $0.contains("without a restart") })
            let explained = Set(
                lines.filter { !$0.hasPrefix("# ") }.compactMap { line in
                    line.dropFirst().split(separator: ":").first.map(String.init)
                })
            let help = try Program.run(["help", "up"]).output
            let options = help.matches(of: /(?m)^  --([a-z0-9-]+)/).map { String($0.1) }
            let others: Set = ["token", "token-file", "config", "version"]
            #expect(options.count > 30)
            #expect(explained == Set(options).subtracting(others))
        }
    }
}
