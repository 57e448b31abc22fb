import Bootstrap
import Configuration
import Daemon
import MeshBase
import MeshNode
import NetAddress
import Runtime

extension NewToken {
    /// Adds every invalid option to `problems`.
    func request(_ problems: inout [ConfigError], isFounder: Bool) -> TokenRequest {
        var request = TokenRequest()
        request.name = name
        if !NetworkToken.isValidName(name) {
            problems.add(
                "--name", "this is not a valid DNS label of at most 32 characters",
                fix: "use lowercase letters, digits and hyphens, with no hyphen at either end")
        }
        if let cidr {
            request.ipv4Range = IPPrefix(cidr).flatMap {
                NetworkToken.isValidAddressRange($0) ? $0 : nil
            }
            if request.ipv4Range == nil {
                problems.add(
                    "--cidr", "this is not an IPv4 range from /8 to /28",
                    fix: "use a range such as 10.1.0.0/16")
            }
        } else if edgevpnToken == nil {
            // A mesh derived from an edgevpn token must be deterministic.
            var random = SystemRandomNumberGenerator()
            request.ipv4Range = MeshAddressRanges.draw(
                besides: (try? OutsideNetwork.current()) ?? [], random: &random)
        }
        if let number = UInt16(mtu), (1_280...9_000).contains(number) {
            request.mtu = number
        } else {
            problems.add(
                "--mtu", "this is not a number from 1280 to 9000",
                fix: "1420 works on most networks")
        }
        if let mode = DHTMode.allCases.first(where: { "\($0)" == dht }) {
            request.dht = mode
        } else {
            problems.add("--dht", "this is not a valid mode", fix: "use off, private or public")
        }
        request.peerHints = peer
        for hint in peer where splitHostPort(hint) == nil || hint.utf8.count > 255 {
            problems.add(
                "--peer", "\(hint.prefix(60)) is not HOST:PORT",
                fix: "use a value such as vpn.example.org:7777")
        }
        if peer.count > 16 {
            problems.add(
                "--peer", "a token can list at most 16 peers", fix: "remove some; a few are enough")
        }
        request.policy = isFounder ? nil : policy(&problems)
        if isFounder { checkFounderOptions(&problems) }
        return request
    }

    /// Rejects the election options, which do not apply to a sole founder.
    private func checkFounderOptions(_ problems: inout [ConfigError]) {
        if let servers, Int(servers).map({ [1, 3, 5, 7].contains($0) }) != true {
            problems.add("--servers", "this is not an odd number up to 7", fix: "use 1, 3 or 5")
        }
        for (option, isGiven) in [
            ("--disk-losses", diskLosses != nil), ("--takeover", takeover != "manual"),
        ] where isGiven {
            problems.add(
                option, "this option applies only when the machines elect the founder",
                fix: "add --nodes COUNT, or remove the option")
        }
    }

    private func policy(_ problems: inout [ConfigError]) -> BootstrapPolicy? {
        func number(_ option: String, _ text: String?) -> Int? {
            guard let text else { return nil }
            if let value = Int(text) { return value }
            problems.add(option, "this is not a number", fix: "use a number such as 3")
            return nil
        }
        let before = problems.count
        let limit = number("--nodes", nodes) ?? (genesis == "single" ? 1 : nil)
        let losses = number("--disk-losses", diskLosses)
        let serverCount = number("--servers", servers)
        let areNumbers = problems.count == before
        let mode = mode(&problems)
        var takeoverRule = BootstrapPolicy.Takeover.manual
        if takeover != "manual" {
            if let minutes = Int(takeover), (1...BootstrapPolicy.takeoverMaximum).contains(minutes)
            {
                takeoverRule = .minutes(minutes)
            } else {
                problems.add(
                    "--takeover",
                    "this is neither manual nor a number of minutes up to "
                        + "\(BootstrapPolicy.takeoverMaximum)",
                    fix: "use manual, or a number such as 30")
            }
        }
        guard areNumbers else { return nil }
        guard let limit else {
            let given = [
                ("--servers", servers), ("--disk-losses", diskLosses), ("--genesis", genesis),
                ("--takeover", takeover == "manual" ? nil : takeover),
            ].filter { $0.1 != nil }
            for (option, _) in given {
                problems.add(
                    option, "a bootstrap policy needs the number of machines",
                    fix: "add --nodes COUNT")
            }
            return nil
        }
        let policy = BootstrapPolicy(
            mode: mode, voterLimit: limit, diskLosses: losses, servers: serverCount,
            takeover: takeoverRule)
        if takeoverRule != .manual, policy.problems.isEmpty, policy.quorum >= policy.voterLimit {
            problems.add(
                "--takeover",
                "a takeover would need all \(limit) voters, including the "
                    + "unresponsive founder",
                fix: "lower --disk-losses, raise --nodes, or use --takeover manual")
        }
        if mode == .voters, adminKey == nil {
            problems.add(
                "--admin-key", "--genesis voters needs an admin key to authorize each voter",
                fix: "add --admin-key FILE")
        }
        for problem in policy.problems {
            problems.add(
                problem.option, problem.text,
                fix: "see `edgevpn-swift token new --help`")
        }
        return policy
    }

    private func mode(_ problems: inout [ConfigError]) -> BootstrapPolicy.Mode {
        guard let genesis, genesis != "count" else { return .count }
        if genesis.hasPrefix("designated:") {
            let digits = genesis.dropFirst("designated:".count)
            if let id = Bytes32(hex: String(digits)) {
                return .designated(NodeID(id))
            }
            problems.add(
                "--genesis", "a node ID must have 64 hexadecimal digits",
                fix: "run `edgevpn-swift id` on that machine")
            return .count
        }
        switch genesis {
        case "voters": return .voters
        case "single": return .single
        case "external": return .external
        default:
            problems.add(
                "--genesis", "this is not a valid mode",
                fix: "use count, voters, designated:ID, single or external")
            return .count
        }
    }
}

extension [ConfigError] {
    mutating func add(_ option: String, _ message: String, fix: String) {
        append(ConfigError(path: option, message: message, fix: fix))
    }
}
