import LinuxIO
import NetAddress

// Our rules in the language of nft(8), for readable expectations and as input for the real `nft`.

extension NFTable {
    var script: String {
        let comment = "comment \"\(digest)\""
        let lines = chains.flatMap { chain in
            [
                "chain \(chain.name) {",
                "type \(chain.kind) hook \(chain.hook) priority \(chain.priority);",
            ]
                + chain.rules.map {
                    (name.family == .inet ? "meta nfproto \($0.family) " : "")
                        + "\($0.text) \(comment)"
                } + ["}"]
        }
        return (["table \(name) {"] + lines + ["}\n"]).joined(separator: "\n")
    }
}

extension NFRule {
    var text: String { statements.map(text).joined(separator: " ") }

    private func text(of statement: Statement) -> String {
        switch statement {
        case .interface(let side, let names, let isNegated):
            list(
                side == .source ? "iifname" : "oifname", names.sorted().map { "\"\($0)\"" },
                isNegated)
        case .address(let side, let networks, let isNegated):
            list(field(side), networks.map(\.description), isNegated)
        case .localAddress(let side, let isNegated):
            "fib \(side.letter)addr type \(isNegated ? "!= " : "")local"
        case .port(let transport, let side, let ports):
            list("\(transport) \(side.letter)port", ports.sorted().map(String.init), false)
        case .neighborDiscovery: "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert }"
        case .notUDP: "meta l4proto != udp"
        case .otherUDPPort(let port): "udp dport != \(port)"
        case .udpText(let offset, let text): "udp text at \(offset) is \(text)"
        case .connection(.new): "ct state new"
        case .connection(.establishedOrRelated): "ct state established,related"
        case .connection(.reply): "ct direction reply"
        case .connection(.destinationTranslated): "ct status dnat"
        case .mark(let mark, let mask): "meta mark \(mask == .max ? "" : "& \(mask) ")== \(mark)"
        case .connectionMark(let mark): "ct mark \(mark)"
        case .accept, .drop, .masquerade: "\(statement)"
        case .translate(let side, let network): "\(side.letter)nat to \(translation(side, network))"
        case .clampMSS: "tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu"
        case .setMark(let mark): "meta mark set \(mark)"
        case .saveMark: "ct mark set meta mark"
        case .restoreMark: "meta mark set ct mark"
        }
    }

    private func field(_ side: Side) -> String { "\(NFTable.Family(family)) \(side.letter)addr" }

    private func list(_ field: String, _ values: [String], _ isNegated: Bool) -> String {
        "\(field) \(isNegated ? "!= " : ""){ \(values.joined(separator: ", ")) }"
    }

    private func translation(_ side: Side, _ network: IPPrefix) -> String {
        guard network.length < network.address.bitWidth else { return "\(network.address)" }
        let ones: IPAddress = family == .ipv4 ? .v4(.max) : .v6(.max, .max)
        let hostMask = IPAddress(bytes: ones.masked(to: network.length).bytes.map { ~$0 }) ?? ones
        return "\(field(side)) & \(hostMask) | \(network.address)"
    }
}

extension NFRule.Side {
    fileprivate var letter: String { self == .source ? "s" : "d" }
}
