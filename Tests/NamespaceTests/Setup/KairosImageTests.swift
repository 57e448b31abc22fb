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

    @Test("A reset keeps the mesh hostname if only the new machine ID has changed it")
    func resetKeepsHostname() async throws {
        try await withLab { lab in
            let host = try await lab.host("kairos")
            let script = """
                set -e
                mount --make-rprivate /
                mount -t tmpfs tmpfs /mnt
                cd /mnt
                mkdir new work root
                mount -t overlay overlay -o lowerdir=/,upperdir=new,workdir=work root
                mount -t proc proc root/proc
                mount --rbind /dev root/dev
                mount -t tmpfs tmpfs root/run
                mkdir -p root/oem root/sys/class root/run/systemd/system
                mount -t tmpfs tmpfs root/sys/class
                mkdir -p root/sys/class/dmi/id
                rm -rf root/etc/edgevpn
                cp '\(try Lab.binary())' root/agent-provider-edgevpn-swift
                for name in systemctl k3s; do ln -sf /bin/true root/usr/local/bin/$name; done
                token=$('\(try Lab.binary())' -g -b 2>/dev/null)
                cat >event <<END
                {"data": "{\\"config\\": \\"p2p: {network_token: $token}\\"}"}
                END
                boot() {
                    echo "$1" | sha256sum | cut -c 1-32 >root/sys/class/dmi/id/product_serial
                    printf '%s%028d\\n' $2 0 >root/etc/machine-id
                    echo $3 >/proc/sys/kernel/hostname
                    chroot root /agent-provider-edgevpn-swift agent.bootstrap <event >response
                    grep -q '"state":"started: edgevpn-swift"' response || cat response
                    grep ^hostname root/etc/edgevpn/config.yaml || echo default
                }
                boot board 1a2b Lab-1a2b.example.com
                boot board 3c4d Lab-3c4d.example.com
                boot board 3c4d Lab-3c4d.example.com
                boot board 5e6f Lab-5e6f.example.com
                boot clone 7a8b Lab-7a8b.example.com
                boot clone 9c0d web-9c0d
                """
            let output = try await host.run(["unshare", "-m", "-u", "sh", "-c", script])
            let kept: Substring = #"hostname: "lab-1a2b""#
            #expect(
                output.split(separator: "\n") == [
                    "default", kept, kept, kept, "default", "default",
                ])
        }
    }
}
