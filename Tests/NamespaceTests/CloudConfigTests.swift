import Foundation
import Testing

/// Machines with the cloud-config of Kairos' p2p provider, the same on all of them, and K3s installed:
///
///     n1, n2   172.31.78.1, .2 on eth0
@Suite(.serialized) struct CloudConfigTests {
    @Test("Machines with one cloud-config of Kairos found K3s from edgevpn's token")
    func founding() async throws {
        try await withClusterLab(count: 2, policy: [], kind: .k3s) { cluster in
            let directory = "\(cluster.lab.directory)/n1/oem"
            let made = try await cluster.nodes[0].host.run([try Lab.binary(), "-g", "-b"])
            let token = try #require(made.split(separator: "\n").first { $0.hasPrefix("b3Rw") })
            try FileManager.default.createDirectory(
                atPath: directory, withIntermediateDirectories: false)
            let text = """
                #cloud-config
                hostname: lab-{{ trunc 4 .MachineID }}
                p2p:
                 disable_dht: true #Enabled by default
                 network_token: "\(token)"
                k3s:
                  args:
                  - --disable=traefik
                  - --write-kubeconfig-mode 0644
                k3s-agent:
                  enabled: true
                  args: [--node-label=kind=worker]
                """
            try text.write(
                toFile: "\(directory)/90_custom.yaml", atomically: true, encoding: .utf8)
            for node in cluster.nodes {
                try node.startInstalled([
                    "--cloud-config", directory, "--state-dir", node.state, "--hostname", node.name,
                    "--api", "unix:\(node.directory)/api", "--dns-integration", "off",
                ])
            }
            let statuses = try await cluster.settle(
                cluster.nodes, servers: 1, agents: 1, within: .seconds(240))
            for (node, status) in zip(cluster.nodes, statuses) {
                let isServer = status.cluster.role == "server"
                let settings = node.text(
                    of: "\(node.directory)/etc/k3s/config.yaml.d/80-edgevpn-role.yaml")
                #expect(settings.contains("disable: 'traefik'") == isServer, "\(settings)")
                #expect(settings.contains("node-label: 'kind=worker'") != isServer)
                #expect(node.text(of: node.dropIn).contains("disable: traefik") == isServer)
            }
        }
    }

    @Test("A machine that was started for repairs is a plain member, and founds nothing")
    func repairs() async throws {
        try await withLab { lab in
            let host = try await lab.host("repairs")
            let token = try await host.run([try Lab.binary(), "-g", "-b"])
                .split(separator: "\n").first { $0.hasPrefix("b3Rw") }
            let config = try lab.file(
                "config.yaml",
                "#cloud-config\np2p:\n  network_token: \(try #require(token))\n  role: master\n")
            let line = try lab.file("cmdline", "root=LABEL=COS_RECOVERY\n")
            let script =
                "mount -t tmpfs none /run && mount --bind \(line) /proc/cmdline && exec \"$@\""
            let api = "unix:\(lab.directory)/api"
            let node = try host.start([
                "unshare", "-m", "sh", "-c", script, "sh", try Lab.binary(), "up", "--cloud-config",
                config, "--state-dir", "\(lab.directory)/state", "--api", api, "--dht", "off",
                "--cluster", "etcd",
            ])
            try await node.prints("it is a plain member, and never votes")
            try await eventually("it answers\n\(node.output)") {
                let answer = try await host.attempt([
                    try Lab.binary(), "status", "--json", "--api", api,
                ])
                return answer.status == 0 && answer.output.contains(#""phase" : "none""#)
            }
            #expect(!FileManager.default.fileExists(atPath: "\(lab.directory)/state"))
        }
    }
}

/// The program under the name that Kairos' agent calls, on a machine whose root cannot be written to and
/// whose systemctl writes down what it is asked.
@Suite(.serialized) struct KairosProviderTests {
    private struct Answer: Decodable {
        var state: String
        var data: String
        var error: String
        var log: String
    }

    /// - Returns: the answers to a bootstrap with each config, and what else the script printed.
    private func bootstrap(
        _ configs: [String], commandLine: String = "root=LABEL=COS_ACTIVE", then script: String
    ) async throws -> (answers: [Answer], rest: String) {
        struct Payload: Encodable {
            var api = "http://127.0.0.1:8080", config: String, logfile = ""
        }
        struct Event: Encodable { var name = "agent.bootstrap", data: String, file = "" }
        var result: (answers: [Answer], rest: String) = ([], "")
        try await withLab { lab in
            let host = try await lab.host("kairos")
            let line = try lab.file("cmdline", commandLine)
            let provider = "\(lab.directory)/agent-provider-edgevpn-swift"
            try FileManager.default.createSymbolicLink(
                atPath: provider, withDestinationPath: try Lab.binary())
            var calls = ""
            for (index, config) in configs.enumerated() {
                let payload = try JSONEncoder().encode(Payload(config: config))
                let event = Event(data: String(decoding: payload, as: UTF8.self))
                let json = String(decoding: try JSONEncoder().encode(event), as: UTF8.self)
                let file = try lab.file("event\(index)", json)
                calls += "\(provider) agent.bootstrap <\(file); echo\n"
            }
            let boot = """
                set -e
                mount --make-rprivate /
                mount -t tmpfs tmpfs /mnt
                for place in etc usr/local; do
                    mkdir -p /mnt/$place /mnt/scratch/$place
                    mount -t overlay overlay \
                -o lowerdir=/$place,upperdir=/mnt/$place,workdir=/mnt/scratch/$place /$place
                done
                mount -t tmpfs tmpfs /run
                mkdir -p /run/systemd/system
                for name in systemctl k3s; do
                    printf '#!/bin/sh\\necho "$*" >>/run/calls\\n' >/usr/local/bin/$name
                    chmod 755 /usr/local/bin/$name
                done
                mount --bind \(line) /proc/cmdline
                mount -o remount,ro,bind /
                \(calls)echo --
                \(script)
                """
            let output = try await host.run(["unshare", "-m", "sh", "-c", boot])
            let lines = output.split(separator: "\n", omittingEmptySubsequences: false)
            result.answers = try lines.prefix { $0 != "--" }.filter { !$0.isEmpty }.map {
                try JSONDecoder().decode(Answer.self, from: Data($0.utf8))
            }
            result.rest = lines.drop { $0 != "--" }.dropFirst().joined(separator: "\n")
        }
        return result
    }

    private func token() async throws -> String {
        let made = try await LabProcess.start([try Lab.binary(), "-g", "-b"], in: "/tmp")
            .succeed(within: waitLimit)
        return String(try #require(made.split(separator: "\n").first { $0.hasPrefix("b3Rw") }))
    }

    @Test(
        "A bootstrap writes the service's files and starts it, again only where something changed")
    func mesh() async throws {
        let config = "#cloud-config\n\np2p:\n    network_token: \(try await token())\n"
        let (answers, rest) = try await bootstrap(
            [config, config, config + "    role: worker\n", config + "    role: boss\n"],
            then:
                "cat /run/calls; stat -c %a /etc/edgevpn/token; grep -v '^#' /etc/edgevpn/config.yaml"
        )
        #expect(answers.prefix(3).allSatisfy { $0.state == "started: edgevpn-swift" }, "\(answers)")
        #expect(answers.last?.error.hasPrefix("cloud-config: p2p.role: \"boss\"") == true)
        let lines = rest.split(separator: "\n")
        #expect(
            lines.prefix(4) == [
                "--no-block restart edgevpn-swift", "--no-block start edgevpn-swift",
                "--no-block restart edgevpn-swift", "600",
            ], "\(rest)")
        #expect(lines.contains("cluster: \"k3s\"") && lines.contains("role: \"agent\""))
        #expect(lines.contains("state-dir: \"/usr/local/.edgevpn\""))
    }

    @Test("K3s without a mesh is started as it is told")
    func plain() async throws {
        let (answers, rest) = try await bootstrap(
            [
                "#cloud-config\nk3s-agent:\n  enabled: true\n  args: [--debug]\n  env: {K3S_TOKEN: x}\n"
            ],
            then: "cat /run/calls /etc/rancher/k3s/config.yaml.d/*.yaml /etc/sysconfig/k3s-agent")
        #expect(answers.map(\.state) == ["started: k3s-agent"])
        for line in ["--no-block start k3s-agent", "debug: 'true'", "K3S_TOKEN='x'"] {
            #expect(rest.contains(line), "\(rest)")
        }
    }

    @Test(
        "A system for repairs or for an installation starts nothing",
        arguments: [
            "root=LABEL=COS_RECOVERY", "root=live:CDLABEL=COS_LIVE",
        ])
    func otherBoots(_ line: String) async throws {
        let (answers, rest) = try await bootstrap(
            ["#cloud-config\np2p:\n  network_token: \(try await token())\n"], commandLine: line,
            then: "ls /run /mnt/etc | grep -e calls -e edgevpn || true")
        #expect(answers.count == 1 && answers[0].error.isEmpty)
        #expect(answers.first?.state.contains("nobody votes here") == true && rest.isEmpty)
    }
}
