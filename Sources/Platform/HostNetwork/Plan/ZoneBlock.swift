import LinuxIO
import NetAddress

/// Drops this machine's DNS queries for the mesh's zone while no node resolves them.
///
/// Every resolver falls back to the LAN's server once the node's settings are gone, so the kernel
/// holds this one. nftables cannot search a packet: there is a rule for each position of the zone.
enum ZoneBlock {
    /// The name follows the UDP header and the DNS header (RFC 1035 section 4.1).
    private static let nameOffset: Int = 8 + 12
    /// Twice the longest label. Older kernels cannot read beyond an offset of 255.
    private static let offsets: ClosedRange<Int> = nameOffset...nameOffset + 128
    private static let offsetLimit: Int = 255
    /// The size of a register.
    private static let chunkSize: Int = 16

    static func table(for zone: String, interface: String, _ family: IPFamily) -> NFTable {
        let labels = zone.split(separator: ".").map { Array($0.utf8) }
        // A resolver that gets no response appends its search domains. Outside `internal`, such a name
        // may be a public one.
        let end: [UInt8] = zone.hasSuffix(".internal") || zone.hasSuffix(".internal.") ? [] : [0]
        let name: [UInt8] = labels.flatMap { [UInt8(clamping: $0.count)] + $0 } + end
        var rules: Rules = [
            [.notUDP, .accept], [.otherUDPPort(than: 53), .accept],
            [.to(["lo", interface]), .accept],
        ]
        for offset in offsets where !labels.isEmpty && offset + name.count <= offsetLimit {
            let chunks: [NFRule.Statement] = stride(from: 0, to: name.count, by: chunkSize).map {
                .udpText(offset: UInt32(offset + $0), Array(name[$0...].prefix(chunkSize)))
            }
            rules.append(chunks + [.drop])
        }
        // This hook sees the queries of containers too, and those that were redirected to the node.
        let chain = NFTable.Chain(
            "mesh_names", hook: .postrouting, priority: 0, for: [family], rules)
        return NFTable(NFTable.Family(family), NFTable.zonePrefix + interface, [chain])
    }
}
