import LinuxIO
import NetAddress

/// The host's network configuration at one moment, as read from the kernel.
package struct HostState: Sendable {
    package var links: [NetworkInterface] = []
    /// The addresses that a network has assigned for a limited time. Read only with an exit node.
    package var leases: Set<InterfaceAddress> = []
    package var routes: [KernelRoute] = []
    package var rules: [KernelRule] = []
    /// Values by their path below /proc/sys.
    package var sysctls: [String: String] = [:]
    /// Our own tables.
    package var tables: [NFTable.Name: NFTable.Outline] = [:]
    /// The rules of other programs; `nil` if they have not been read since they last changed.
    package var firewall: HostFirewall?
    /// The interface through which the kernel would send a packet to the Internet.
    package var internetInterfaces: [IPFamily: UInt32] = [:]
    package var journal: Journal = Journal()
    /// The features that a probe found missing. A feature is probed when a plan first uses it.
    package var missingFeatures: Set<KernelFeature> = []

    package init() {}

    func link(named name: String) -> NetworkInterface? { links.first { $0.name == name } }

    /// The value that a sysctl would have without us.
    func originalValue(of name: String) -> String? {
        // Docker and Kubernetes turn forwarding on for the whole machine, and then rely on it.
        let isTakenOver = name.hasSuffix("/forwarding") && name.hasPrefix("net/ipv4/")
        guard let change = journal.sysctls.first(where: { $0.name == name }),
            change.applied == sysctls[name],
            !(isTakenOver && sysctls[Sysctl.forwarding(.ipv4, "all")] == "1")
        else { return sysctls[name] }
        return change.original
    }
}

/// What the kernel cannot tell: which of its settings were changed by us. It is kept in /run, and
/// written before each change, so that the next start can undo what a crash left.
package struct Journal: Hashable, Sendable {
    package struct Entry: Hashable, Sendable {
        package let name: String
        package let original: String
        package let applied: String

        package init(name: String, original: String, applied: String) {
            self.name = name
            self.original = original
            self.applied = applied
        }
    }

    /// Oldest first.
    package var sysctls: [Entry] = []
    /// Resources that carry no mark of their owner: the exit node's routing table, and settings of
    /// firewalld.
    package var claims: Set<String> = []

    package init() {}

    static func exitClaim(_ interface: String) -> String { "exit.\(interface)" }
    static func firewalldClaim(_ opening: String) -> String { "firewall.\(opening)" }
}

/// A kernel parameter with its value (ip-sysctl).
package struct Sysctl: Hashable, Sendable {
    /// The path below /proc/sys.
    package let name: String
    package let value: String

    /// Makes IPv4's reverse path filter consider firewall marks.
    static let validMark: String = "net/ipv4/conf/all/src_valid_mark"
    /// Gives an accepted TCP socket of either family the firewall mark of its first packet.
    static let inheritMark: String = "net/ipv4/tcp_fwmark_accept"

    /// Gives the kernel's own replies, such as ICMP and TCP resets, the mark of the request.
    static func reflectMark(_ family: IPFamily) -> String {
        "net/\(family.rawValue)/fwmark_reflect"
    }

    /// The sysctls that let replies bypass an exit node, the most important first.
    static let replyMarks: [String] = [inheritMark] + IPFamily.allCases.map(reflectMark)

    static func forwarding(_ family: IPFamily, _ interface: String) -> String {
        "net/\(family.rawValue)/conf/\(interface)/forwarding"
    }

    static func reversePathFilter(_ interface: String) -> String {
        "net/ipv4/conf/\(interface)/rp_filter"
    }

    static func acceptRA(_ interface: String) -> String { "net/ipv6/conf/\(interface)/accept_ra" }

    static func disableIPv6(_ interface: String) -> String {
        "net/ipv6/conf/\(interface)/disable_ipv6"
    }
}
