import Foundation

// Other VPNs, if installed. Each uses MTU 1420 and newly generated keys.
extension Lab {
    /// The name, binary and start function of each VPN.
    static func others(nebula: String) -> [(
        name: String, program: String, start: (Lab) throws -> Candidate
    )] {
        [
            ("nebula", nebula, { try $0.nebula(binary: nebula) }),
            ("openvpn", "openvpn", { try $0.openvpn() }),
            ("fastd", "fastd", { try $0.fastd() }),
            ("tinc", "tincd", { try $0.tinc() }),
        ]
    }

    private func other(
        _ name: String, _ version: String, _ suite: String, _ network: Int, _ processes: [Int32]
    ) -> Candidate {
        Candidate(
            name: "\(name) \(version)", suite: suite, target: "10.211.\(network).2",
            processes: processes, probes: [.datagrams, .pings])
    }

    private func address(_ device: String, _ network: Int) throws {
        for side in Side.allCases {
            try waitForDevice(device, side)
            let prefix = ["ip", "-n", space(side)]
            try execute(
                prefix + ["address", "add", "10.211.\(network).\(side.number)/24", "dev", device])
            try execute(prefix + ["link", "set", device, "mtu", "1420", "up"])
        }
    }

    /// Starts edgevpn with its own MTU and address range. The nodes discover each other by mDNS.
    func edgevpn(binary: String) throws -> Candidate {
        let version = try execute([binary, "--version"]).output.firstLine
            .split(separator: " ").last.map(String.init)
        let path = "\(directory)/edgevpn.yaml"
        try write(try execute([binary, "-g"]).output, to: path)
        let processes = try Side.allCases.map { side in
            // Without the DHT, edgevpn crashes unless autorelay is off too.
            let words = [
                binary, "--config", path, "--address", "10.1.0.\(side.number)/24", "--interface",
                "edgevpn0", "--dht=false", "--autorelay=false",
            ]
            return try start(inside(side, words), log: "edgevpn-\(side.rawValue)")
        }
        return Candidate(
            name: "edgevpn \(version ?? "")", suite: "libp2p", target: "10.1.0.2",
            processes: processes, probes: [.datagrams, .pings])
    }

    private func openvpn() throws -> Candidate {
        let version = try execute(["openvpn", "--version"], mayFail: true).output
            .split(separator: " ").dropFirst().first.map(String.init)
        var prints: [Side: String] = [:]
        for side in Side.allCases {
            let own = "\(directory)/openvpn-\(side.rawValue)"
            try execute([
                "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2", "-subj",
                "/CN=\(side.rawValue)", "-keyout", "\(own).key", "-out", "\(own).crt",
            ])
            let shown = try execute([
                "openssl", "x509", "-in", "\(own).crt", "-noout", "-sha256", "-fingerprint",
            ]).output.firstLine
            prints[side] = shown.split(separator: "=").last.map(String.init)
        }
        var processes: [Int32] = []
        for side in Side.allCases.reversed() {
            let own = "\(directory)/openvpn-\(side.rawValue)"
            guard let peer = prints[side.other] else { throw Failure("openssl shows no print") }
            let role =
                side == .b
                ? ["--tls-server", "--dh", "none"]
                : ["--tls-client", "--remote", side.other.outer, "7107"]
            let words =
                [
                    "openvpn", "--dev", "openvpn0", "--dev-type", "tun", "--proto", "udp4",
                    "--lport", "7107", "--ifconfig", "10.211.7.\(side.number)",
                    "10.211.7.\(side.other.number)", "--tun-mtu", "1420", "--data-ciphers",
                    "AES-256-GCM", "--cert", "\(own).crt", "--key", "\(own).key",
                    "--peer-fingerprint", peer, "--verb", "1",
                ] + role
            processes.insert(
                try start(inside(side, words), log: "openvpn-\(side.rawValue)"), at: 0)
        }
        return other("openvpn", version ?? "", "aes-256-gcm", 7, processes)
    }

    private func fastd() throws -> Candidate {
        let version = try execute(["fastd", "--version"]).output.firstLine
            .split(separator: " ").last.map(String.init)
        var keys: [Side: (secret: String, open: String)] = [:]
        for side in Side.allCases {
            let lines = try execute(["fastd", "--generate-key"]).output.split(separator: "\n")
            let values = lines.compactMap { $0.split(separator: " ").last.map(String.init) }
            guard values.count >= 2 else { throw Failure("fastd made no key") }
            keys[side] = (values[values.count - 2], values[values.count - 1])
        }
        var processes: [Int32] = []
        for side in Side.allCases {
            guard let own = keys[side], let peer = keys[side.other] else { continue }
            let path = "\(directory)/fastd-\(side.rawValue).conf"
            let text = """
                mode tun;
                interface "fastd0";
                method "salsa2012+umac";
                bind 0.0.0.0:7108;
                mtu 1420;
                secret "\(own.secret)";
                peer "other" { key "\(peer.open)"; remote \(side.other.outer):7108; }

                """
            try write(text, to: path)
            let file = "\(directory)/fastd-\(side.rawValue).pid"
            processes.append(
                try startDaemon(
                    inside(side, ["fastd", "-c", path, "--daemon", "--pid-file", file]),
                    log: "fastd-\(side.rawValue)", file: file))
        }
        try address("fastd0", 8)
        return other("fastd", version ?? "", "salsa2012+umac", 8, processes)
    }

    private func tinc() throws -> Candidate {
        let version = try execute(["tincd", "--version"]).output.firstLine
            .split(separator: " ").dropFirst(2).first.map(String.init)
        var processes: [Int32] = []
        let bases = Side.allCases.map { "\(directory)/tinc-\($0.rawValue)" }
        for (side, base) in zip(Side.allCases, bases) {
            try FileManager.default.createDirectory(
                atPath: "\(base)/hosts", withIntermediateDirectories: true)
            let connect = side == .a ? "ConnectTo = b\n" : ""
            try write(
                "Name = \(side.rawValue)\nInterface = tinc0\nMode = router\n\(connect)",
                to: "\(base)/tinc.conf")
            try write(
                """
                Address = \(side.outer)
                Port = 7109
                Subnet = 10.211.9.\(side.number)/32
                Cipher = aes-256-cbc
                Digest = sha256

                """, to: "\(base)/hosts/\(side.rawValue)")
            // tincd prompts for the key's path and accepts the default on EOF.
            try execute(["sh", "-c", "tincd -c \(base) -K2048 </dev/null"])
        }
        for side in Side.allCases {
            let file = "hosts/\(side.rawValue)"
            let from = "\(directory)/tinc-\(side.rawValue)/\(file)"
            try execute(["cp", from, "\(directory)/tinc-\(side.other.rawValue)/\(file)"])
        }
        for (side, base) in zip(Side.allCases, bases) {
            let words = ["tincd", "-c", base, "-D", "--pidfile=\(base)/pid"]
            processes.append(try start(inside(side, words), log: "tinc-\(side.rawValue)"))
        }
        try address("tinc0", 9)
        return other("tinc", version ?? "", "aes-256-cbc, sha256", 9, processes)
    }
}
