import Foundation
import Glibc
import Testing

extension MeshTests {
    /// Two shops with one address range and two machines each, and two operators without root.
    @Suite("Saved meshes") struct SavedMeshTests {
        @Test(
            "A laptop checks, enters and changes several meshes, and finishes one that was offline")
        func managesSeveralMeshes() async throws {
            try await withLab { lab in
                let host = try await lab.host("sites")
                _ = try await lab.lan("lan0", [host])
                try await host.ip("addr add 192.168.60.1/24 dev lan0")
                let laptop = try await Visitor("laptop", on: host)
                let stolen = try await Visitor("stolen", on: host)
                let shops = [Shop(number: 1, owner: laptop), Shop(number: 2, owner: laptop)]
                var tills: [LabProcess] = []
                for shop in shops {
                    try await laptop.expect(
                        "$E token new --no-bootstrap --dht off --cidr 10.1.0.0/16 --peer 192.168.60.1:\(shop.port) >\(shop.token)"
                    )
                    _ = try await shop.start("hub", "--listen \(shop.port)")
                    tills.append(try await shop.startTill())
                    let add =
                        "$E mesh add \(shop.name) --token-file \(shop.token) --mesh-timeout 60"
                    try await laptop.expect("\(add) --hostname laptop --yes", toPrint: "granted")
                    try await stolen.expect("\(add) --hostname stolen", toPrint: "access grant")
                }
                try await laptop.waitFor("$E doctor --mesh all", toPrint: "healthy meshes: 2 of 2")
                try await laptop.expect("$E logs --mesh 'shop*' --on till", toPrint: "shop2: ")
                try await checkProxy(of: laptop)

                tills[1].send(SIGTERM)
                try await laptop.waitFor(
                    "$E doctor --mesh all", status: 4, toPrint: "shop2: unreachable; last reached")
                try await laptop.expect(
                    "$E revoke stolen --mesh all", status: 3, toPrint: "stolen: member -> revoked")
                let revoke = "$E revoke stolen --mesh all --keep all --yes"
                try await laptop.expect(revoke, status: 4, toPrint: "finished meshes: 1 of 2")
                try await laptop.expect("$E mesh list | grep shop2", toPrint: "revoke stolen")
                _ = try await shops[1].startTill()
                try await laptop.waitFor(revoke, toPrint: "done already in 1 mesh")
                try await laptop.expect("$E mesh list | grep -c revoke", status: 1)
                try await stolen.waitFor(
                    "$E doctor --mesh shop2 --mesh-timeout 5", status: 4, toPrint: "revoked")

                try await laptop.expect("echo >.local/share/edgevpn/meshes/shop1/token")
                try await laptop.waitFor(
                    "$E doctor --mesh all", status: 1, toPrint: "healthy meshes: 1 of 2")
                let add = "$E mesh add shop1 --token-file shop1.token --yes"
                try await laptop.expect(add, toPrint: "has write")
                // The revocation has closed the token.
                try await laptop.expect(
                    "$E mesh remove shop1 --yes && \(add) --hostname new", toPrint: "granted")
            }
        }

        @Test("A laptop admits a reinstalled hub, and a machine that it forgets is pending")
        func admitsReinstalledHub() async throws {
            try await withLab { lab in
                let host = try await lab.host("sites")
                _ = try await lab.lan("lan0", [host])
                try await host.ip("addr add 192.168.60.1/24 dev lan0")
                let laptop = try await Visitor("laptop", on: host)
                let shop = Shop(number: 1, owner: laptop)
                try await laptop.expect(
                    "$E token new --no-bootstrap --dht off --peer 192.168.60.1:\(shop.port) >\(shop.token)"
                )
                let hub = try await shop.start("hub", "--no-mdns --listen \(shop.port)")
                try await laptop.expect(
                    "$E mesh add shop1 --token-file shop1.token --hostname laptop --yes")
                try await laptop.expect(
                    "$E doctor --mesh shop1", status: 1, toPrint: "only its hub has joined")
                var till = try await shop.start("till", "--no-mdns")
                try await laptop.expect("$E token close --mesh shop1 --keep all --yes")
                for process in [hub, till] {
                    process.send(SIGKILL)
                    try await process.end(within: waitLimit)
                }
                try await laptop.expect("rm -r shop1-hub")
                _ = try shop.launch("hub", "--no-mdns --listen \(shop.port)")
                try await laptop.waitFor(
                    "$E doctor --mesh shop1 --mesh-timeout 5", status: 4,
                    toPrint: "edgevpn-swift admit")
                till = try shop.launch("till", "--no-mdns")
                try await laptop.expect(
                    "$E admit $($E id --state-dir shop1-hub --api unix:$HOME/shop1-hub.sock) --mesh shop1 --mesh-timeout 90 --yes"
                )
                try await laptop.expect(
                    "$E wait-for machine:till --timeout 120 --api unix:$HOME/shop1-hub.sock")

                till.send(SIGTERM)
                try await till.end(within: waitLimit)
                let key = "--admin-key .config/edgevpn/*.key --api unix:$HOME/shop1-hub.sock"
                try await laptop.waitFor("$E forget till --yes \(key)", toPrint: "is pending")
                _ = try shop.launch("till", "--no-mdns")
                try await laptop.waitFor(
                    "$E peers --pending --json --api unix:$HOME/shop1-hub.sock "
                        + "| grep -q $($E id --state-dir shop1-till --api unix:$HOME/shop1-till.sock) && echo found",
                    toPrint: "found")
            }
        }

        private func checkProxy(of laptop: Visitor) async throws {
            let host = laptop.host
            _ = try host.start([
                "python3", "-m", "http.server", "-b", "127.0.0.1", "-d", laptop.home, "8001",
            ])
            let fetch = "curl -sf -m 20 http://till:8001/"
            let session = try host.start(
                laptop.command(
                    "exec $E mesh exec shop1 -- sh -c 'echo $$ $all_proxy ready; exec sleep 600'"))
            try await session.waitForOutput("ready")
            let words = session.output.split(separator: " ").map(String.init)
            let program = try #require(Int32(words[0]))
            defer { kill(program, SIGKILL) }
            try await laptop.waitFor("$E mesh exec shop1 -- \(fetch)", toPrint: "shop1")
            try await laptop.expect("$E mesh exec shop1 -- printenv all_proxy", toPrint: words[1])
            try await laptop.expect("$E mesh exec shop2 -- \(fetch)", status: 22)
            try await laptop.expect("\(fetch) -x \(words[1])")
            #expect(
                try await host.attempt(laptop.command("\(fetch) -x \(words[1])", user: 65_533))
                    .status != 0)

            session.send(SIGKILL)
            try await laptop.waitFor(
                "flock -n .local/share/edgevpn/meshes/shop1/node.lock echo stopped",
                toPrint: "stopped")
        }
    }
}

private struct Shop {
    let number: Int
    let owner: Visitor

    var name: String { "shop\(number)" }
    var port: Int { 7_000 + number }
    var token: String { "\(owner.home)/\(name).token" }

    func launch(_ machine: String, _ options: String) throws -> LabProcess {
        let state = "\(owner.home)/\(name)-\(machine)"
        return try owner.host.start(
            owner.command(
                "exec $E up --token-file \(token) --interface none --dns off --hostname \(machine) --state-dir \(state) --api unix:\(state).sock \(options)"
            ))
    }

    func start(_ machine: String, _ options: String) async throws -> LabProcess {
        let process = try launch(machine, options)
        try await owner.expect(
            "$E wait-for machine:hub --timeout 90 --api unix:\(owner.home)/\(name)-\(machine).sock")
        return process
    }

    func startTill() async throws -> LabProcess {
        try await start("till", "--serve \(8_000 + number)")
    }
}

/// A home directory whose commands run without root. `$E` is the binary.
private struct Visitor {
    let host: LabHost
    let home: String

    init(_ name: String, on host: LabHost) async throws {
        self.host = host
        home = "\(host.lab.directory)/\(name)"
        try await host.shell(
            """
            chmod 755 \(host.lab.directory)
            install -d -o 65534 \(home)
            install \(try Lab.binary()) \(home)/edgevpn-swift
            """)
    }

    func command(_ script: String, user: Int = 65_534) -> [String] {
        [
            "setpriv", "--reuid", "\(user)", "--regid", "\(user)", "--clear-groups", "env", "-i",
            "-C", home,
            "HOME=\(home)", "PATH=/usr/bin:/bin", "E=\(home)/edgevpn-swift", "sh", "-c", script,
        ]
    }

    func expect(_ script: String, status: Int32 = 0, toPrint text: String? = nil) async throws {
        let result = try await host.attempt(command(script), within: .seconds(180))
        try #require(
            result.status == status && text.map(result.output.contains) != false,
            "\(script): \(result)")
    }

    func waitFor(_ script: String, status: Int32 = 0, toPrint text: String) async throws {
        try await eventually("`\(script)` prints \(text)", within: .seconds(120)) {
            let result = try await host.attempt(command(script), within: .seconds(180))
            return result.status == status && result.output.contains(text)
        }
    }
}
