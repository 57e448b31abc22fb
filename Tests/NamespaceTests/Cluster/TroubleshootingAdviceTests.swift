// Common faults, each fixed by an operator who only follows the printed advice. Unless a test
// specifies otherwise, the machines share one LAN, starting at 192.168.60.1.

import Foundation
import Glibc
import Prerequisites
import Testing

@Suite("Troubleshooting advice", .needsLab)
struct TroubleshootingAdviceTests {
    /// Runs `body` with machines on a LAN, of which only the first has a running node.
    private func withMachines(
        _ names: [String] = ["anna", "bert"], _ settings: [String: String] = [:],
        _ body: (MeshLab, [MeshMachine], [SimulatedOperator]) async throws -> Void
    ) async throws {
        try await withMesh { mesh in
            let machines = try await mesh.lan(names)
            let operators = machines.map { SimulatedOperator($0, settings) }
            try await operators[0].starts()
            try await body(mesh, machines, operators)
        }
    }

    private func stop(_ process: LabProcess) async throws {
        process.send(SIGTERM)
        #expect(try await process.end(within: waitLimit) == 0)
    }

    // MARK: - Startup failures

    @Test("The error's advice fixes a truncated token")
    func adviceFixesTruncatedToken() async throws {
        try await withMachines { mesh, machines, operators in
            _ = try mesh.lab.file("token-bert", String(mesh.token.prefix(120)))
            try mesh.lab.program("scp", "cp \"\(mesh.lab.directory)/token-${1%%:*}\" \"$2\"")
            let refused = try await operators[1].reads("edgevpn-swift up")
            #expect(refused.status == 2)
            try await operators[1].types(
                operators[1].command("scp ", in: refused.words, ["MACHINE": "anna"]))
            try await operators[1].starts()
            try await operators[1].waitUntilHealthy(beside: "anna")
        }
    }

    @Test("The error's advice fixes a port that is in use")
    func adviceFixesPortInUse() async throws {
        try await withMachines { mesh, machines, operators in
            let other = try machines[1].host.start([
                "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file", "--port=7777",
            ])
            var bert = operators[1]
            bert.settings["EDGEVPN_LISTEN"] = "7777"
            try await eventually("the port is taken: \(other.output)") {
                try await bert.types("ss -lun").contains(":7777")
            }
            let refused = try await bert.reads("edgevpn-swift up")
            #expect(refused.status == 1)
            let listing = try await bert.types(bert.command("ss ", in: refused.words))
            #expect(listing.contains("dnsmasq"), "\(listing)")
            try await bert.starts(bert.command("edgevpn-swift up", in: refused.words))
            try await bert.waitUntilHealthy(beside: "anna")
        }
    }

    @Test("The error's advice fixes a missing /dev/net/tun")
    func noTunDevice() async throws {
        try await withMachines { mesh, machines, operators in
            let bert = try await operators[1].withMounts("mount -t tmpfs none /dev/net")
            let refused = try await bert.reads("edgevpn-swift up")
            #expect(refused.status == 1)
            try await bert.types(bert.command("mkdir ", in: refused.words))
            try await bert.starts()
            try await bert.waitUntilHealthy(beside: "anna")
        }
    }

    @Test("The error's suggestion fixes a misspelled option")
    func adviceFixesMisspelledOption() async throws {
        try await withMachines { mesh, machines, operators in
            var bert = operators[1]
            let file = try mesh.lab.file("config.yaml", "mdns: true\nintreface: edgevpn7\n")
            bert.settings["EDGEVPN_CONFIG"] = file
            let refused = try await bert.reads("edgevpn-swift up")
            #expect(refused.status == 2)
            let location = try #require(
                refused.words.firstMatch(of: /(\S+):(\d+): unknown key (\w+); did you mean (\w+)\?/)
            )
            #expect(location.1 == file[...])
            try await bert.types(
                "sed -i '\(location.2)s/\(location.3)/\(location.4)/' \(location.1)")
            try await bert.starts()
            try await bert.waitUntilHealthy(beside: "anna")
            try await machines[1].host.ip("link show edgevpn7")
        }
    }

    // MARK: - Command failures

    @Test("Commands suggest starting the node when it is not running")
    func adviceStartsStoppedNode() async throws {
        try await withMachines { mesh, machines, operators in
            for command in ["status", "peers", "ping anna", "cluster status", "doctor"] {
                let answer = try await operators[1].reads("edgevpn-swift \(command)")
                #expect(answer.status == 1)
                _ = try operators[1].command("edgevpn-swift up", in: answer.words)
            }
            let answer = try await operators[1].reads("edgevpn-swift status")
            try await operators[1].starts(operators[1].command("edgevpn-swift", in: answer.words))
            try await operators[1].waitUntilHealthy(beside: "anna")
        }
    }

    @Test("Commands suggest sudo to an unprivileged user")
    func adviceSuggestsSudo() async throws {
        try await withMachines { mesh, machines, operators in
            try await operators[1].starts()
            try await operators[1].waitUntilHealthy(beside: "anna")
            #expect(chmod(mesh.lab.directory, 0o711) == 0)
            let location = "\(mesh.lab.directory)/edgevpn-swift"
            try await machines[1].host.run(["install", "-m", "755", try Lab.binary(), location])
            var user = operators[1]
            user.commandPrefix = ["setpriv", "--reuid", "65534", "--clear-groups"]
            // The tests' user is root already.
            try mesh.lab.program("sudo", "exec \"$@\"")
            for (command, expected) in [("peers", "anna"), ("doctor", "bert is healthy")] {
                let refused = try await user.reads("\(location) \(command)")
                #expect(refused.status == 1)
                let told = try operators[1].command(
                    "sudo edgevpn-swift \(command)", in: refused.words)
                #expect(try await operators[1].types(told).contains(expected))
            }
        }
    }

    // MARK: - Discovery failures

    @Test("Doctor's advice fixes a node with another mesh's token")
    func adviceFixesWrongMeshToken() async throws {
        try await withMachines { mesh, machines, operators in
            let wrong = try await MeshLab.newToken(mesh.lab)
            _ = try mesh.lab.file("token-bert", wrong)
            let first = try await operators[1].starts()
            let words = try await operators[1].diagnosis("192.168.60.1 is in a different mesh")
            let command = try operators[1].command(
                "edgevpn-swift up", in: words, ["FILE": machines[0].tokenPath])
            try await stop(first)
            let refused = try await operators[1].reads(command)
            #expect(refused.status == 3)
            let leave = try operators[1].command("edgevpn-swift leave-mesh", in: words)
            #expect(refused.words.contains(leave))
            try await operators[1].types(leave)
            try await operators[1].starts(command)
            try await operators[1].waitUntilHealthy(beside: "anna")
        }
    }

    @Test("Doctor's advice fixes a peer hostname that does not resolve")
    func adviceFixesUnresolvablePeer() async throws {
        try await withMachines(
            ["anna", "bert"], ["MDNS": "false", "LISTEN": "7001"]
        ) { mesh, machines, operators in
            var bert = operators[1]
            bert.settings["EDGEVPN_PEER"] = "anna.example:7001"
            try await bert.starts()
            let words = try await bert.diagnosis("cannot resolve peer anna.example:7001")
            try await bert.types(
                bert.command(
                    "edgevpn-swift set --peer HOST", in: words, ["HOST:PORT": "192.168.60.1:7001"]))
            try await bert.waitUntilHealthy(beside: "anna")
        }
    }

    @Test("Doctor's advice fixes a duplicate hostname")
    func adviceFixesDuplicateHostname() async throws {
        try await withMachines(["anna", "bert", "carl"]) { mesh, machines, operators in
            var pair = Array(operators[1...])
            for index in pair.indices { pair[index].settings["EDGEVPN_HOSTNAME"] = "dora" }
            try await pair[0].starts()
            // Claims have a resolution of one second.
            try await Task.sleep(for: .seconds(1))
            try await pair[1].starts()
            let words = try await pair[1].diagnosis("2 nodes use the hostname dora")
            try await pair[1].types(pair[1].command("edgevpn-swift set --hostname", in: words))
            for one in pair { try await one.waitUntilHealthy(beside: "anna") }
        }
    }

    @Test("Nodes with a copied state directory become healthy without intervention")
    func copiedStateDirectoryRecovers() async throws {
        try await withMachines(["anna", "bert", "copy"]) { mesh, machines, operators in
            let (bert, copy) = (operators[1], operators[2])
            try await stop(try await bert.starts())
            try FileManager.default.copyItem(atPath: machines[1].state, toPath: machines[2].state)
            for one in [bert, copy] { try await one.starts() }
            try await bert.waitUntilHealthy(beside: "copy")
            try await copy.waitUntilHealthy(beside: "bert")
        }
    }

    // MARK: - Host environment

    @Test("Doctor's advice fixes an address range conflict")
    func adviceFixesRangeConflict() async throws {
        try await withMachines { mesh, machines, operators in
            for words in ["link add lan9 type bridge", "link set lan9 up"] {
                try await machines[1].host.ip(words)
            }
            try await machines[1].host.ip("address add 10.1.0.1/16 dev lan9")
            try await operators[1].starts()
            let words = try await operators[1].diagnosis("10.1.0.0/16 on lan9")
            try await operators[1].types(operators[1].command("ip ", in: words))
            try await operators[1].waitUntilHealthy(beside: "anna")
            try await machines[1].reaches(machines[0])
        }
    }

    @Test("Doctor's advice fixes an unresponsive upstream DNS server")
    func adviceFixesUnresponsiveUpstream() async throws {
        try await withMachines { mesh, machines, operators in
            _ = try machines[0].host.start([
                "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file", "--no-resolv",
                "--no-hosts", "--bind-interfaces", "--listen-address=192.168.60.1",
                "--address=/#/192.0.2.7",
            ])
            var bert = operators[1]
            bert.settings["EDGEVPN_DNS"] = nil
            bert.settings["EDGEVPN_DNS_UPSTREAM"] = "192.168.60.99"
            try await bert.starts()
            let words = try await bert.diagnosis(
                "do not resolve: no response from upstream DNS server 192.168.60.99")
            try await bert.types(
                bert.command(
                    "edgevpn-swift set --dns-upstream", in: words, ["ADDRESS": "192.168.60.1"]))
            try await bert.waitUntilHealthy(beside: "anna")
            let address = try #require(try await machines[1].status().node.ipv4)
            let found = try await machines[1].resolve("example.com", "A", at: address)
            #expect(found.data == ["192.0.2.7"])
        }
    }

    @Test("Doctor reports that a datastore's disk is nearly full, until space is freed")
    func nearlyFullDatastoreDisk() async throws {
        try await withMachines { mesh, _, operators in
            let disk = "\(mesh.lab.directory)/disk"
            var bert = try await operators[1].withMounts(
                "mkdir \(disk) && mount -t tmpfs -o size=80m,mode=700 none \(disk)")
            bert.settings["EDGEVPN_STATE_DIR"] = "\(disk)/state"
            bert.settings["EDGEVPN_CLUSTER"] = "etcd"
            try await bert.starts()
            try await bert.types("fallocate -l 40M \(disk)/old-logs")
            _ = try await bert.diagnosis("the disk that holds \(disk)/state is full or nearly full")
            try await bert.types("rm \(disk)/old-logs")
            #expect(try await !bert.reads("edgevpn-swift doctor").words.contains("nearly full"))
        }
    }

    @Test("Doctor's advice fixes a full state disk")
    func adviceFixesFullStateDisk() async throws {
        try await withMachines(["anna", "bert", "carl"]) { mesh, machines, operators in
            let disk = "\(mesh.lab.directory)/disk"
            var bert = try await operators[1].withMounts(
                "mkdir \(disk) && mount -t tmpfs -o size=4m,mode=700 none \(disk)")
            bert.settings["EDGEVPN_STATE_DIR"] = "\(disk)/state"
            try await bert.starts()
            try await bert.types("cat /dev/zero >\(disk)/old-logs 2>/dev/null || true")
            // A new peer forces a write to the disk.
            try await operators[2].starts()
            let words = try await bert.diagnosis("free up disk space")
            let largest = try await bert.types(bert.command("du ", in: words))
            let file = try #require(
                largest.split(separator: "\n").compactMap { $0.split(separator: "\t").last }
                    .last { !disk.hasPrefix($0) })
            try #require(file == "\(disk)/old-logs", "\(largest)")
            try await bert.types("rm \(file)")
            try await bert.waitUntilHealthy(beside: "anna")
        }
    }
}
