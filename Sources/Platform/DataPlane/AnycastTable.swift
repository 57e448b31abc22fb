import AccessPolicy
import Cryptography
import NetAddress
import WireGuard

/// The anycast routes, compiled for the packet loops.
struct AnycastTable: BitwiseCopyable {
    /// A peer or this machine, with the tag that flow records have for it.
    struct Machine: BitwiseCopyable {
        let tag: UInt16
        /// ``RouteTable/none`` for this machine.
        let slot: Int32
    }

    struct Route: BitwiseCopyable {
        let nextHop: Machine?
        let movesFlows: Bool
        let isService: Bool
        let hasAllPorts: Bool
        let keepers: UnsafeMutableBufferPointer<Machine>
        /// The protocol, followed by 16 bits for the port.
        let ports: UnsafeMutableBufferPointer<UInt32>

        @inline(__always)
        func keeper(tagged tag: UInt16) -> Machine? {
            for keeper in keepers where keeper.tag == tag { return keeper }
            return nil
        }

        @inline(__always)
        func keeper(in slot: Int32) -> Machine? {
            for keeper in keepers where keeper.slot == slot { return keeper }
            return nil
        }

        /// Whether the packet may start a flow, and the Service would not respond to it.
        @inline(__always)
        func refuses(_ packet: ParsedPacket) -> Bool {
            guard isService, !packet.isQuoted, packet.kind == .request || packet.kind == .datagram
            else { return false }
            switch packet.transport {
            case TransportProtocol.tcp, TransportProtocol.udp:
                let wanted = Self.entry(packet.transport, packet.destinationPort)
                for port in ports where port == wanted { return false }
                return hasAllPorts
            case TransportProtocol.icmp: return true
            // SCTP ports are not listed.
            default: return hasAllPorts && ports.isEmpty
            }
        }

        @inline(__always)
        fileprivate static func entry(_ transport: UInt8, _ port: UInt16) -> UInt32 {
            UInt32(transport) << 16 | UInt32(port)
        }
    }

    /// The ordinary routes, except that an anycast prefix has a value below ``RouteTable/none``.
    /// Packets to other destinations thus need no second lookup.
    let matches: RouteTable
    let flows: PinnedFlowTable
    private let routes: UnsafeMutableBufferPointer<Route>

    /// - Parameters:
    ///   - slots: The slot of each peer in the snapshot.
    ///   - ordinary: Every prefix with its peer's slot.
    init(
        _ snapshot: ForwardingSnapshot, slots: [PeerSlot],
        ordinary: [(prefix: IPPrefix, slot: Int32)], memory: PinnedFlowMemory
    ) {
        let prefixes = Set(snapshot.anycastRoutes.map(\.prefix))
        var nextHops: [IPPrefix: Machine] = [:]
        var tagged: [StaticPublicKey: Machine] = [:]
        for (peer, slot) in zip(snapshot.peers, slots) {
            let routed = peer.prefixes.filter(prefixes.contains)
            if !routed.isEmpty || !peer.standbyPrefixes.isEmpty {
                memory.assignTag(to: peer.key, among: snapshot.peers.lazy.map(\.key))
            }
            guard let tag = memory.tag(of: peer.key) else { continue }
            let machine = Machine(tag: tag, slot: slot.index)
            tagged[peer.key] = machine
            for prefix in routed { nextHops[prefix] = machine }
        }
        let local = Machine(tag: PinnedFlowMemory.localTag, slot: RouteTable.none)
        var last: (keys: [StaticPublicKey], machines: [Machine]) = ([], [])
        var compiled: [Route] = []
        var all = ordinary
        for route in snapshot.anycastRoutes {
            // All Services have the same list, which can be long.
            if route.keepers != last.keys {
                last = (route.keepers, route.keepers.compactMap { tagged[$0] })
            }
            let nextHop = route.isLocal ? local : nextHops[route.prefix]
            let tcp = (route.ports?.tcp ?? []).map { Route.entry(TransportProtocol.tcp, $0) }
            let udp = (route.ports?.udp ?? []).map { Route.entry(TransportProtocol.udp, $0) }
            all.append((route.prefix, -2 &- Int32(truncatingIfNeeded: compiled.count)))
            compiled.append(
                Route(
                    nextHop: nextHop, movesFlows: route.movesFlows && nextHop != nil,
                    isService: route.ports != nil, hasAllPorts: route.ports?.isComplete == true,
                    // Like any other machine, this one keeps a Service's flows.
                    keepers: Self.copy(last.machines + (route.ports == nil ? [] : [local])),
                    ports: Self.copy(tcp + udp)))
        }
        matches = RouteTable(all)
        flows = memory.table
        routes = Self.copy(compiled)
    }

    func deallocate() {
        for route in routes {
            route.keepers.deallocate()
            route.ports.deallocate()
        }
        routes.deallocate()
        matches.deallocate()
    }

    /// - Parameter match: A value of ``matches``.
    @inline(__always)
    func route(_ match: Int32) -> Route? {
        match < RouteTable.none ? routes[Int(-2 &- match)] : nil
    }

    private static func copy<Element>(_ elements: [Element]) -> UnsafeMutableBufferPointer<Element>
    {
        let buffer = UnsafeMutableBufferPointer<Element>.allocate(capacity: elements.count)
        _ = buffer.initialize(fromContentsOf: elements)
        return buffer
    }
}
