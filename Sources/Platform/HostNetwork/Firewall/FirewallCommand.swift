import MeshBase

/// A command line with which the operator lets traffic pass another program's firewall.
package struct FirewallCommand: Codable, Hashable, Sendable {
    /// Takes effect at once.
    package var line: String
    /// Has the same effect, and also lasts across a reload and a reboot. `nil` if it is unknown
    /// where the host saves its rules.
    package var lastingLine: String?

    package init(_ line: String, lasting: String?) {
        self.line = line
        lastingLine = lasting
    }

    /// A reload would discard the runtime rules of other programs, so both configurations are changed.
    init(firewalld arguments: String) {
        let line = "firewall-cmd \(arguments)"
        self.init(line, lasting: "firewall-cmd --permanent \(arguments) && \(line)")
    }

    /// - Parameter saved: the content of those ``savedRulePaths`` that are in use.
    init(_ opening: Opening, in chain: FirewallChain, saved: [String: String]) {
        let words = opening.command(for: chain, isOwn: false)
        let line = words.joined(separator: " ")
        let saving: String?
        switch chain.table {
        case .nftables(let family, let table):
            let path = Self.nftablesPaths.first {
                saved[$0]?.contains("table \(family) \(table) {") == true
                    && saved[$0]?.contains("chain \(chain.name) {") == true
            }
            // The file may lack a final newline.
            let rule = words.dropFirst().joined(separator: " ")
            saving = path.map { "sed -i '$a \(rule)' \($0)" }
        case .iptables(_, let table):
            let paths = chain.family == .ipv4 ? Self.iptablesPaths : Self.ip6tablesPaths
            let path = paths.first { saved[$0]?.contains("*\(table)\n") == true }
            let rule = words.drop { $0 != "-I" }.joined(separator: " ")
            saving = path.map { "sed -i '/^\\*\(table)/,/^COMMIT/s|^COMMIT|\(rule)\\n&|' \($0)" }
        }
        self.init(line, lasting: saving.map { "\(line) && \($0)" })
    }

    /// The files from which Debian, Fedora, Alpine and Arch load their rules at boot.
    static let savedRulePaths: [String] = nftablesPaths + iptablesPaths + ip6tablesPaths
    private static let nftablesPaths: [String] = [
        "/etc/nftables.conf", "/etc/sysconfig/nftables.conf", "/etc/nftables.nft",
    ]
    private static let iptablesPaths: [String] = [
        "/etc/iptables/rules.v4", "/etc/sysconfig/iptables", "/etc/iptables/rules-save",
        "/etc/iptables/iptables.rules",
    ]
    private static let ip6tablesPaths: [String] = [
        "/etc/iptables/rules.v6", "/etc/sysconfig/ip6tables", "/etc/iptables/rules6-save",
        "/etc/iptables/ip6tables.rules",
    ]
}

extension Remedy {
    /// Opens a firewall, with a step that lasts first.
    ///
    /// - Parameter nodeCanOpen: whether `--open-firewall` is off, and would add the same rules.
    package init(running commands: [FirewallCommand], nodeCanOpen: Bool) {
        let line = commands.map { $0.lastingLine ?? $0.line }.joined(separator: " && ")
        let isLasting = commands.allSatisfy { $0.lastingLine != nil }
        var own = Remedy(.shell(line))
        if !isLasting { own = own.then(.manual("add that to the firewall's configuration")) }
        let delegated = nodeCanOpen ? Remedy.openFirewall : Remedy()
        self = isLasting ? own.or(delegated) : delegated.or(own)
    }

    package static let openFirewall: Remedy =
        Remedy(.set("open-firewall")).then(.restartNode())
}
