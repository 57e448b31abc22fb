import Foundation
import Prerequisites
import Testing

/// Runs the Dockerfile from docs/guides/kairos.md in an overlay of this machine that resembles a
/// Kairos image.
@Suite("Kairos image", .needsLab)
struct KairosImageTests {
    private static let page = checkout.appending(path: "docs/guides/kairos.md")

    /// Returns the instructions called `name`, with continuation lines joined.
    private func steps(_ name: String) throws -> [String] {
        let text = try String(contentsOf: Self.page, encoding: .utf8)
        let block = try #require(text.components(separatedBy: "```dockerfile\n").dropFirst().first)
        let file = block.components(separatedBy: "```")[0]
        return file.replacing("\\\n", with: " ").split(separator: "\n")
            .filter { $0.hasPrefix("\(name) ") }.map { String($0.dropFirst(name.count + 1)) }
    }

    @Test("The guide's Dockerfile installs the Kairos provider, and uninstall removes it")
    func dockerfile() async throws {
        try await withLab { lab in
            let host = try await lab.host("kairos")
            let copies = try steps("COPY").map { step in
                let location = try #require(step.split(separator: " ").last)
                return "cp '\(try Lab.binary())' root\(location)"
            }
            // The first step runs Kairos' own builder, which the script below stands in for.
            let runs = try steps("RUN").filter { !$0.contains("/kairos-init") }
            #expect(copies.count == 1 && runs.count == 1)
            let build = try lab.file("build", runs.joined(separator: "\n"))
            let script = """
                set -e
                mount --make-rprivate /
                mount -t tmpfs tmpfs /mnt
                cd /mnt
                mkdir new work root
                mount -t overlay overlay -o lowerdir=/,upperdir=new,workdir=work root
                mount -t proc proc root/proc
                rm -rf root/etc/edgevpn root/run/edgevpn
                mkdir -p root/system/providers
                mkdir -p root/etc/rancher/k3s
                touch root/system/providers/agent-provider-kairos root/etc/rancher/k3s/k3s.env
                touch root/usr/bin/kairos
                \(copies.joined(separator: "\n"))
                cp '\(build)' root/build
                chroot root sh -e /build
                ls root/etc/rancher/k3s
                readlink root/system/providers/*
                ls root/usr/lib/systemd/system/edgevpn-swift*
                chroot root sh -e /build
                ls root/usr/bin/kairos
                mkdir -p root/run/cos
                echo 'PERSISTENT_STATE_PATHS="/etc/cni /opt"' >root/run/cos/cos-layout.env
                sed '1,/- |/d' root/system/oem/*.yaml | chroot root sh -e
                cat root/run/cos/cos-layout.env
                chroot root edgevpn-swift uninstall --as-package
                find root/system ! -type d
                """
            let output = try await host.run(["unshare", "-m", "sh", "-c", script])
            #expect(
                output.split(separator: "\n") == [
                    "/usr/bin/edgevpn-swift",
                    "root/usr/lib/systemd/system/edgevpn-swift-guard.service",
                    "root/usr/lib/systemd/system/edgevpn-swift-pair.service",
                    "root/usr/lib/systemd/system/edgevpn-swift-wait@.service",
                    "root/usr/lib/systemd/system/edgevpn-swift.service", "root/usr/bin/kairos",
                    #"PERSISTENT_STATE_PATHS="/etc/cni /opt /etc/edgevpn/config.d /etc/edgevpn/hooks""#,
                ])
        }
    }
}
