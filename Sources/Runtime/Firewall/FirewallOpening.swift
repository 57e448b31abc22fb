/// What a machine's firewall is to let in, in the words of each program that manages it.
package enum FirewallOpening: Hashable, Sendable {
    /// Everything that comes by an interface.
    case interface(String)
    /// What comes to a UDP port.
    case port(UInt16)
    /// What comes by an interface for others than this machine.
    case forwarded(String)
    /// What goes back by it.
    case answers(String)
    /// All that others send by it, also what opens a connection or belongs to one of another router.
    case outbound(String)
    /// DNS questions that come by an interface, over `udp` or `tcp`.
    case names(String, over: String)

    /// Whether it passes this machine, and not the chains of what is for the machine itself.
    var isForwarded: Bool {
        switch self {
        case .interface, .port, .names: false
        case .forwarded, .answers, .outbound: true
        }
    }

    /// Whether somebody tries first whether it is needed.
    var isTried: Bool {
        switch self {
        case .interface, .port: true
        case .forwarded, .answers, .outbound, .names: false
        }
    }

    /// Tells the rules of one opening from those of others.
    var name: String {
        switch self {
        case .interface(let name): name
        case .port(let number): "udp-\(number)"
        case .forwarded(let name): "forwarded-\(name)"
        case .answers(let name): "answers-\(name)"
        case .outbound(let name): "outbound-\(name)"
        case .names(let name, let transport): "names-\(transport)-\(name)"
        }
    }

    /// As nft prints it.
    var nftables: [String] {
        switch self {
        case .interface(let name), .forwarded(let name): ["iifname", "\"\(name)\""]
        case .port(let number): ["udp", "dport", "\(number)"]
        case .names(let name, let transport):
            ["iifname", "\"\(name)\"", transport, "dport", "53"]
        case .answers(let name): ["oifname", "\"\(name)\"", "ct", "state", "established"]
        case .outbound(let name): ["oifname", "\"\(name)\""]
        }
    }

    /// As `iptables -S` prints it.
    var iptables: [String] {
        switch self {
        case .interface(let name), .forwarded(let name): ["-i", name]
        case .port(let number): ["-p", "udp", "-m", "udp", "--dport", "\(number)"]
        case .names(let name, let transport):
            ["-i", name, "-p", transport, "-m", transport, "--dport", "53"]
        case .answers(let name): ["-o", name, "-m", "conntrack", "--ctstate", "ESTABLISHED"]
        case .outbound(let name): ["-o", name]
        }
    }

    /// For a person.
    var ufw: String {
        switch self {
        case .interface(let name): "ufw allow in on \(name)"
        case .port(let number): "ufw allow \(number)/udp"
        case .forwarded(let name): "ufw route allow in on \(name)"
        case .answers(let name), .outbound(let name): "ufw route allow out on \(name)"
        case .names(let name, let transport):
            "ufw allow in on \(name) to any port 53 proto \(transport)"
        }
    }

    /// For a person.
    var firewalld: String {
        switch self {
        case .interface(let name), .forwarded(let name), .answers(let name), .outbound(let name),
            .names(let name, _):
            "firewall-cmd --zone=trusted --change-interface=\(name)"
        case .port(let number): "firewall-cmd --add-port=\(number)/udp"
        }
    }

    /// For this program, which takes back only what it added: no interface out of a zone, and no port that
    /// others have opened.
    ///
    /// - Parameter action: `add` or `remove`.
    /// - Returns: `nil` for what passes the machine, or is one service of it: firewalld has policies and zones
    ///   for that, which are a person's.
    func firewalld(_ action: String) -> [String]? {
        switch self {
        case .forwarded, .answers, .outbound, .names: nil
        case .interface(let name):
            ["firewall-cmd", "--zone=trusted", "--\(action)-interface=\(name)"]
        case .port(let number):
            [
                "firewall-cmd",
                "--\(action)-rich-rule=rule port port=\"\(number)\" protocol=\"udp\" accept",
            ]
        }
    }
}
