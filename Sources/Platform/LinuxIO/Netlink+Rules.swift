import CNetlink
import Glibc
import NetAddress

/// A policy routing rule that selects a table by firewall mark (ip-rule(8)). Other selectors are not
/// read.
package struct KernelRule: Hashable, Sendable {
    package var isIPv4: Bool
    package var priority: UInt32
    package var table: UInt32
    /// 0 if the rule ignores marks.
    package var mark: UInt32
    package var markMask: UInt32
    /// `not` in ip-rule(8).
    package var isInverted: Bool
    /// `suppress_prefixlength 0` in ip-rule(8).
    package var ignoresDefaultRoute: Bool
    package var origin: KernelRoute.Origin

    package init(
        isIPv4: Bool, priority: UInt32, table: UInt32, mark: UInt32 = 0, markMask: UInt32 = .max,
        isInverted: Bool = false, ignoresDefaultRoute: Bool = false,
        origin: KernelRoute.Origin = .node
    ) {
        self.isIPv4 = isIPv4
        self.priority = priority
        self.table = table
        self.mark = mark
        self.markMask = markMask
        self.isInverted = isInverted
        self.ignoresDefaultRoute = ignoresDefaultRoute
        self.origin = origin
    }
}

/// libnl supports neither `not` nor `suppress_prefixlength`, so these messages follow
/// <linux/fib_rules.h> directly.
extension Netlink {
    private enum RuleAttribute: UInt16 {
        case priority = 6
        case mark = 10
        case suppressedLength = 14
        case table = 15
        case markMask = 16
        case origin = 21
    }

    /// The size of `fib_rule_hdr`, whose flags are its last four bytes.
    private static let ruleHeaderSize: Int = 12
    private static let invertFlag: UInt32 = 2
    private static let lookupAction: UInt8 = 1

    /// The IPv4 and IPv6 rules, in the order in which the kernel evaluates them.
    package func rules() throws(NetlinkError) -> [KernelRule] {
        var rules: [KernelRule] = []
        let header = [UInt8](repeating: 0, count: Self.ruleHeaderSize)
        let code = NetlinkRequest(type: UInt16(RTM_GETRULE), flags: NLM_F_DUMP, payload: header)
            .send(to: NETLINK_ROUTE) { rules += [Self.rule(in: $0)].compactMap { $0 } }
        // A kernel without policy routing has no rules.
        guard code == 0 || code == EOPNOTSUPP else {
            throw NetlinkError("list policy rules", nl_syserr2nlerr(code))
        }
        return rules
    }

    /// A kernel without rules has only the main table, and puts the routes of any table there.
    static func supportsRules(_ family: IPFamily) -> Bool {
        var header = [UInt8](repeating: 0, count: ruleHeaderSize)
        header[0] = UInt8(family == .ipv4 ? AF_INET : AF_INET6)
        let code = NetlinkRequest(type: UInt16(RTM_GETRULE), flags: NLM_F_DUMP, payload: header)
            .send(to: NETLINK_ROUTE) { _ in }
        return code != EOPNOTSUPP && code != EAFNOSUPPORT
    }

    package func add(_ rule: KernelRule) throws(NetlinkError) {
        let code = change(rule, type: UInt16(RTM_NEWRULE), flags: NLM_F_CREATE)
        guard code == 0 else { throw NetlinkError("add a policy rule", nl_syserr2nlerr(code)) }
    }

    /// Removes a rule. A rule that is already gone is not an error.
    package func remove(_ rule: KernelRule) throws(NetlinkError) {
        let code = change(rule, type: UInt16(RTM_DELRULE), flags: 0)
        guard code == 0 || code == ENOENT else {
            throw NetlinkError("remove a policy rule", nl_syserr2nlerr(code))
        }
    }

    private func change(_ rule: KernelRule, type: UInt16, flags: Int32) -> Int32 {
        func bytes(_ number: UInt32) -> [UInt8] { withUnsafeBytes(of: number) { Array($0) } }
        var attributes: [(RuleAttribute, [UInt8])] = [
            (.priority, bytes(rule.priority)), (.table, bytes(rule.table)),
            (.origin, [rule.origin.number]),
        ]
        if rule.mark != 0 {
            attributes += [(.mark, bytes(rule.mark)), (.markMask, bytes(rule.markMask))]
        }
        if rule.ignoresDefaultRoute { attributes.append((.suppressedLength, bytes(0))) }
        let family = UInt8(rule.isIPv4 ? AF_INET : AF_INET6)
        let payload: [UInt8] =
            [family, 0, 0, 0, 0, 0, 0, Self.lookupAction]
            + bytes(rule.isInverted ? Self.invertFlag : 0)
            + attributes.flatMap { NetlinkAttributes.encode($0.rawValue, $1) }
        return NetlinkRequest(type: type, flags: flags | NLM_F_ACK, payload: payload)
            .send(to: NETLINK_ROUTE) { _ in }
    }

    private static func rule(in message: ArraySlice<UInt8>) -> KernelRule? {
        guard let family = message.first.map({ Int32($0) }), [AF_INET, AF_INET6].contains(family),
            let flags = message.hostOrderInteger(at: 8, UInt32.self)
        else { return nil }
        var rule = KernelRule(
            isIPv4: family == AF_INET, priority: 0, table: 0, isInverted: flags & invertFlag != 0,
            origin: KernelRoute.Origin(number: 0))
        for (type, value) in NetlinkAttributes(message.dropFirst(ruleHeaderSize)) {
            let number = value.hostOrderInteger(at: 0, UInt32.self) ?? 0
            switch RuleAttribute(rawValue: type) {
            case .priority: rule.priority = number
            case .mark: rule.mark = number
            case .markMask: rule.markMask = number
            case .table: rule.table = number
            case .suppressedLength: rule.ignoresDefaultRoute = number == 0
            case .origin: rule.origin = KernelRoute.Origin(number: value.first ?? 0)
            case nil: continue
            }
        }
        return rule
    }
}
