import Foundation
import Prerequisites
import Testing

/// Machines with K3s installed and the same cloud-config for Kairos' p2p provider:
///
///     n1, n2   172.31.78.1, .2 on eth0
@Suite("Kairos cloud-config", .serialized, .needsLab) struct CloudConfigTests {
    @Test("Machines with the same Kairos cloud-config bootstrap K3s from an edgevpn token")
    func cloudConfigBootstrapsK3s() async throws {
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

    @Test("The node runs Kairos' stages around the bootstrap, and a failed stage does not stop it")
    func stages() async throws {
        try await withClusterLab(
            count: 1, policy: ["--nodes", "1", "--genesis", "single"], kind: .k0s
        ) { cluster in
            let node = cluster.nodes[0]
            let token = try await node.host.run([try Lab.binary(), "-g", "-b"])
                .split(separator: "\n").first { $0.hasPrefix("b3Rw") }
            let config = try cluster.lab.file(
                "config.yaml",
                """
                #cloud-config
                p2p: {network_token: \(try #require(token)), auto: {ha: {enable: true}}}
                k0s: {enabled: true}
                """)
            let calls = "\(node.directory)/calls"
            let script = """
                set -e
                for location in /run /var/log /usr/local/sbin; do mount -t tmpfs tmpfs $location; done
                printf '#!/bin/sh\\necho $2 >>\(calls); exit 1\\n' >/usr/local/sbin/kairos-agent
                chmod 755 /usr/local/sbin/kairos-agent
                exec "$@"
                """
            try node.start(
                ["--cloud-config", config], wrapper: ["unshare", "-m", "sh", "-c", script, "sh"])
            try await eventually("the node responds", within: .seconds(60)) {
                try await node.status() != nil
            }
            #expect(try await node.ask(["cluster", "init"]).status == 0)
            try await cluster.settle([node], servers: 1, agents: 0, within: .seconds(120))
            try await eventually("both stages have run") {
                node.text(of: calls).split(separator: "\n")
                    == ["before", "after"].map {
                        "provider-kairos.bootstrap.\($0).master/clusterinit"
                    }
            }
        }
    }

    @Test("k3s.env is reported when K3s does not run as a service")
    func variablesWithoutAService() async throws {
        try await withLab { lab in
            let host = try await lab.host("supervised")
            let token = try await host.run([try Lab.binary(), "-g", "-b"])
                .split(separator: "\n").first { $0.hasPrefix("b3Rw") }
            let config = try lab.file(
                "config.yaml",
                "#cloud-config\np2p: {network_token: \(try #require(token))}\n"
                    + "k3s: {enabled: true, env: {A: b}}\n")
            // The address is outside the mesh, so the node exits after it has read the cloud-config.
            let result = try await host.attempt([
                "unshare", "-m", "sh", "-c", "mount -t tmpfs etc /etc && exec \"$@\"", "sh",
                try Lab.binary(), "up", "--cloud-config", config, "--init", "supervise",
                "--address",
                "192.0.2.1",
            ])
            #expect(result.output.contains("k3s-agent.env have no effect"), "\(result.output)")
        }
    }

    @Test("A machine in recovery mode joins the mesh but not the cluster")
    func recoveryModeJoinsOnlyMesh() async throws {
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
            try await node.waitForOutput("joins the mesh but not the cluster, and never votes")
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

/// Runs the binary as a Kairos provider, with a read-only root and a fake systemctl that records
/// its arguments.
@Suite("Kairos provider", .serialized, .needsLab) struct KairosProviderTests {
    private struct Answer: Decodable {
        var state: String
        var data: String
        var error: String
        var log: String
    }

    /// - Parameter programs: further programs that record their arguments in /run/calls.
    /// - Returns: the response to a bootstrap event for each config, and the script's output.
    private func bootstrap(
        _ configs: [String], commandLine: String = "root=LABEL=COS_ACTIVE", programs: String = "",
        then script: String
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
                for location in etc usr/local; do
                    mkdir -p /mnt/$location /mnt/scratch/$location
                    mount -t overlay overlay \
                -o lowerdir=/$location,upperdir=/mnt/$location,workdir=/mnt/scratch/$location /$location
                done
                mount -t tmpfs tmpfs /run
                mkdir -p /run/systemd/system
                mount -t tmpfs tmpfs /var/log
                for name in systemctl k3s \(programs); do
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
        "Bootstrap writes the service files and restarts the service only if they changed")
    func bootstrapWritesServiceFiles() async throws {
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

    @Test("K3s without a mesh starts with its section's arguments and variables")
    func k3sStartsWithoutMesh() async throws {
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

    @Test("systemd and a shell both read the values of k3s.env unchanged")
    func environmentValues() async throws {
        let values = [
            "it's", "'", "''a''", #"say "hi""#, #"a\b\\c\"#, #"'\n\"#, "$HOME ${PATH} $(id) `id`",
            #"'$HOME' `id` \$ "x" %h"#, "two\n\n#lines\n", "it's\\\nnot continued\n", " a\tb # c ",
            "",
            "'\u{301}\"\u{301}é",
        ]
        let entries = try values.enumerated().map { index, value in
            "    V\(index): \(String(decoding: try JSONEncoder().encode(value), as: UTF8.self))\n"
        }
        let config = "#cloud-config\nk3s:\n  enabled: true\n  env:\n" + entries.joined()
        // load_env_file is the function behind EnvironmentFile=.
        let (answers, rest) = try await bootstrap(
            [config, config],
            then: """
                python3 - <<'END'
                import ctypes, glob, itertools, json
                library = ctypes.CDLL(glob.glob("/usr/lib/*/systemd/libsystemd-shared-*.so")[0])
                found = ctypes.POINTER(ctypes.c_char_p)()
                assert library.load_env_file(None, b"/etc/sysconfig/k3s", ctypes.byref(found)) >= 0
                lines = itertools.takewhile(bool, found)
                print(json.dumps(dict(line.decode().split("=", 1) for line in lines)))
                END
                set -a
                . /etc/sysconfig/k3s
                python3 -c 'import json, os; print(json.dumps(dict(os.environ)))'
                """)
        #expect(answers.map(\.error) == ["", ""])
        let readers = try rest.split(separator: "\n").map {
            try JSONDecoder().decode([String: String].self, from: Data($0.utf8))
        }
        #expect(readers.count == 2)
        for variables in readers {
            #expect(values.indices.map { variables["V\($0)"] } == values)
        }
    }

    @Test("k0s without a mesh is started with its section's arguments and variables")
    func plainK0s() async throws {
        let config = """
            #cloud-config
            k0s-worker:
              enabled: true
              args: ["--token-file /etc/k0s/token", "--labels=a=100%$x"]
              env: {HTTPS_PROXY: "http://proxy:3128"}
            k3s: {args: [--debug]}
            """
        let (answers, rest) = try await bootstrap(
            [config], programs: "k0s",
            then: "cat /run/calls /etc/k0s/k0sworker.env /run/systemd/system/k0sworker.service.d/*")
        // The agent prints only the state, so warnings belong there.
        let state = try #require(answers.first).state
        #expect(
            state.hasPrefix("started: k0sworker\nwarning: cloud-config: k3s.args: has no effect"))
        for line in [
            "daemon-reload\n--no-block start k0sworker", "HTTPS_PROXY='http://proxy:3128'",
            "EnvironmentFile=-/etc/k0s/k0sworker.env",
            #"/k0s" "worker" "--token-file" "/etc/k0s/token" "--labels=a=100%%$$x""#,
        ] {
            #expect(rest.contains(line), "\(rest)")
        }
    }

    @Test("The generated hooks run each Kairos stage once, under provider-kairos' role name")
    func stages() async throws {
        let config = """
            #cloud-config
            p2p:
              network_token: \(try await token())
              auto: {ha: {master_nodes: 2}}
            """
        let (answers, rest) = try await bootstrap(
            [config], programs: "kairos-agent",
            then: """
                cd /run/edgevpn-hooks
                for try in 1 2; do BOOTSTRAP_ACTION=init ./bootstrap.before.server; done
                BOOTSTRAP_ACTION=join ./bootstrap.before.server
                BOOTSTRAP_ACTION=join ./bootstrap.before.agent
                BOOTSTRAP_ACTION=init ./bootstrap.after.server
                until grep -q after /run/calls; do sleep 0.1; done
                grep run-stage /run/calls
                """)
        #expect(answers.map(\.error) == [""])
        let stages = [
            "before.master/clusterinit", "before.master/ha", "before.worker",
            "after.master/clusterinit",
        ]
        let lines: [String] = rest.split(separator: "\n").map(String.init)
        let commands: [String] = stages.map { "run-stage provider-kairos.bootstrap.\($0)" }
        #expect(lines == ["run-stage kairos-agent.bootstrap"] + commands)
    }

    @Test(
        "Recovery and live boots start no services",
        arguments: [
            "root=LABEL=COS_RECOVERY", "root=live:CDLABEL=COS_LIVE",
        ])
    func otherBoots(_ line: String) async throws {
        let (answers, rest) = try await bootstrap(
            ["#cloud-config\np2p:\n  network_token: \(try await token())\n"], commandLine: line,
            then: "ls /run /mnt/etc | grep -e calls -e edgevpn || true")
        #expect(answers.count == 1 && answers[0].error.isEmpty)
        #expect(answers.first?.state.contains("this machine does not vote") == true && rest.isEmpty)
    }
}
