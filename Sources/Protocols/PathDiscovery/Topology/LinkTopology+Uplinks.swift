import NetAddress

extension LinkTopology {
    /// Returns the interfaces of other VPNs.
    ///
    /// - Parameter preferred: the interfaces of the main table's default routes. A tunnel among them
    ///   is the machine's way to the Internet.
    package func otherTunnels(except preferred: Set<UInt32>) -> Set<UInt32> {
        Set(links.keys.filter { isTunnel($0) && role(of: $0) == .uplink }).subtracting(preferred)
    }

    /// Returns the uplinks that have a default route in any table, besides the preferred one. There
    /// are none if that is a tunnel, because the operator wants no traffic to bypass it.
    ///
    /// - Parameter preferred: the interface through which the family's packets leave.
    package func standbyUplinks(
        of family: IPFamily, besides preferred: UInt32, routes: [NetworkRoute]
    )
        -> [LocalEnd]
    {
        guard !isTunnel(preferred) else { return [] }
        let isIPv4 = family == .ipv4
        let defaults = routes.filter {
            $0.destination.length == 0 && $0.destination.address.isIPv4 == isIPv4
        }
        // A multipath route hashes each destination to one hop, which any of the others can replace.
        let others = Set(
            defaults.filter { $0.hops.contains { $0.interface != preferred } }.flatMap(\.hops)
                .map(\.interface))
        return others.sorted().compactMap { index in
            let addresses = links[index]?.addresses.filter {
                $0.isIPv4 == isIPv4 && !$0.isLinkLocal
            }
            guard role(of: index) == .uplink, !isTunnel(index),
                let ip = addresses?.first(where: { !$0.isInternal }) ?? addresses?.first
            else { return nil }
            return LocalEnd(ip: ip, interface: index)
        }
    }

    private func isTunnel(_ index: UInt32) -> Bool { [.tun, .tunnel].contains(links[index]?.kind) }
}
