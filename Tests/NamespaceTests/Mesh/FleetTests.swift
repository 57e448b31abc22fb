import Foundation
import Glibc
import Testing

extension MeshTests {
    @Suite("Remote management") struct FleetTests {
        @Test("A machine with a grant inspects and configures others, and cannot strand one")
        func remoteManagement() async throws {
            try await withMesh { mesh in
                let key = ["--admin-key", "\(mesh.lab.directory)/admin.key"]
                let token = try await MeshLab.newToken(mesh.lab, policy: ["--no-bootstrap"] + key)
                var machines: [MeshMachine] = []
                for name in ["laptop", "kiosk", "vault"] {
                    machines.append(try await mesh.machine(name, token: token))
                }
                try await mesh.connect(machines)
                let (laptop, kiosk, vault) = (machines[0], machines[1], machines[2])
                _ = try await (laptop.up(), vault.up(["--remote-access", "read"]))
                let process = try await kiosk.up()
                for machine in [kiosk, vault] { try await laptop.waitForPeer(machine, "alive") }
                try await laptop.waitFor(
                    "status --on kiosk,vault",
                    toPrint: "kiosk, vault: laptop has not been granted")

                let policy = try mesh.lab.file(
                    "policy.yaml",
                    """
                    groups: {shops: [kiosk, vault]}
                    rules: [{from: everyone, to: everyone, allow: [ping]}]
                    grants: [{from: laptop, to: shops, allow: [write]}]
                    exits: [vault]
                    settings: {shops: {accept-routes: all}}
                    """)
                #expect(
                    try await laptop.ask(["access", "apply", policy, "--yes"] + key).status == 0)
                try await laptop.waitFor("config show --on kiosk", toPrint: "access policy")
                #expect(
                    try await !laptop.ask(["config", "show", "--on", "vault"]).output.contains(
                        "access policy"))
                let status = try await laptop.ask(["status", "--on", "all"])
                #expect(
                    status.status == 0 && status.output.split(separator: "\n").count == 4,
                    "\(status)")
                let peers = "\(try Lab.binary()) peers --on kiosk --api \(laptop.api)"
                let onTerminal = try await laptop.host.attempt([
                    "script", "-qec", peers, "/dev/null",
                ])
                #expect(
                    onTerminal.status == 0 && onTerminal.output.contains("vault"), "\(onTerminal)")
                let change = try await laptop.ask(["set", "--relay", "25M", "--on", "shops"])
                #expect(
                    change.status == 1
                        && change.output.contains(
                            "vault: its configuration has remote-access: read"),
                    "\(change)")
                try await laptop.waitFor(
                    "logs --on kiosk",
                    toPrint: "laptop (\(try await laptop.status().node.id)) called /v1/config")
                try await laptop.waitFor("set --shards 2 --on kiosk", toPrint: "without a restart")
                try await checkPlans(on: kiosk, from: laptop)
                try await checkGrants(on: laptop, key: key.joined(separator: " "))

                // The kiosk's tunnel packets have a mark only while it uses an exit node.
                try await kiosk.host.shell(
                    """
                    nft add table inet lab
                    nft add chain inet lab output '{ type filter hook output priority 0; }'
                    nft add rule inet lab output meta mark != 0 drop
                    """)
                let rollout = try laptop.host.start([
                    try Lab.binary(), "set", "--exit-node", "vault", "--on",
                    "kiosk,laptop", "--api",
                    laptop.api,
                ])
                try await eventually("the kiosk reverts the change", within: .seconds(120)) {
                    process.output.contains("reverting the change")
                }
                try await rollout.waitForOutput(
                    "laptop: not changed, because the change failed on kiosk")
                #expect(rollout.output.contains("vault is not an exit node yet"))
                try await laptop.waitFor("config show --on kiosk", toPrint: "25M")
                #expect(try await !kiosk.ask(["config", "show"]).output.contains("vault"))

                // The policy's settings are part of the start, and are not applied after it.
                process.send(SIGTERM)
                try await process.end(within: waitLimit)
                let restarted = try await kiosk.up()
                try await laptop.waitFor("config show --on kiosk", toPrint: "access policy")
                #expect(!restarted.output.contains("policy sets"))
            }
        }

        private func checkPlans(on kiosk: MeshMachine, from laptop: MeshMachine) async throws {
            for mistake in [
                ["--exit-node", "valut"], ["--hostname", "shop"], ["--route", "10.1.7.0/24"],
            ] {
                #expect(try await laptop.ask(["set", "--on", "everyone"] + mistake).status == 3)
            }
            for name in ["kiosk.lab.internal.", try #require(try await kiosk.status().node.ipv6)] {
                try await laptop.waitFor(
                    "set --relay 1M --dry-run --on \(name)", toPrint: "kiosk: relay 25M -> 1M")
            }
            try await laptop.waitFor("set --log-level error --on kiosk", toPrint: "applied")
            try await laptop.waitFor("set --site quiet --on kiosk", toPrint: "applied")
            try await laptop.waitFor("logs --on kiosk", toPrint: "quiet")
            try await laptop.waitFor("config show --on kiosk", toPrint: "set by laptop")
        }

        private func checkGrants(on laptop: MeshMachine, key: String) async throws {
            try await laptop.waitFor("access grant laptop read \(key)", toPrint: "granted read")
            try await laptop.waitFor(
                "access grant laptop kubectl \(key)", toPrint: "granted read and kubectl")
            try await laptop.waitFor("access show", toPrint: "): read, kubectl")
            try await laptop.waitFor(
                "access grant laptop none \(key)", toPrint: "policy still grants laptop write")
        }
    }
}

extension MeshMachine {
    func waitFor(_ command: String, toPrint text: String) async throws {
        try await eventually("`\(command)` prints \(text)") {
            try await ask(command.split(separator: " ").map(String.init)).output.contains(text)
        }
    }
}
