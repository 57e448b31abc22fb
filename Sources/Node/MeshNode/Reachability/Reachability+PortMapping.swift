import MeshBase
import NetAddress
import PathDiscovery

/// This machine's default gateway.
package struct GatewayLink: Hashable, Sendable {
    package var gateway: IPAddress
    /// This machine's address on the gateway's link.
    package var client: IPAddress
    package var interface: UInt32

    package init(gateway: IPAddress, client: IPAddress, interface: UInt32) {
        self.gateway = gateway
        self.client = client
        self.interface = interface
    }
}

/// A message from the gateway.
package enum GatewayReport: Sendable {
    /// A datagram sent to the request's source port or to the announcement multicast group.
    case datagram([UInt8], from: SocketAddress)
    case exchanged(UInt32, answer: [UInt8]?)
}

/// Maps a port on the gateway to this machine.
extension Reachability {
    mutating func gatewayChanged(_ link: GatewayLink?, _ context: inout StepContext) {
        // A machine with a public address needs no port mapping.
        let link = link.flatMap { $0.client.isInternal ? $0 : nil }
        let results = context.run {
            portMapper?.setGateway(link?.gateway, client: link?.client, &$0)
        }
        apply(results, &context)
    }

    mutating func gatewayReported(_ report: GatewayReport, _ context: inout StepContext) {
        var results: [PortMappingAction] = []
        switch report {
        case .datagram(let bytes, let source):
            context.run(into: &results) { portMapper?.receive(bytes, from: source, &$0) }
        case .exchanged(let identifier, let answer):
            context.run(into: &results) { portMapper?.exchanged(identifier, answer: answer, &$0) }
        }
        apply(results, &context)
    }

    mutating func runPortMappingTimers(_ context: inout StepContext) {
        guard context.isDue(portMapper?.deadline) else { return }
        let results = context.run { portMapper?.timeout(&$0) }
        apply(results, &context)
    }

    private mutating func apply(_ results: [PortMappingAction], _ context: inout StepContext) {
        for result in results {
            if case .changed = result {
                mappingChanged(&context)
            } else {
                context.act(.gateway(result))
            }
        }
    }

    private mutating func mappingChanged(_ context: inout StepContext) {
        let address = portMapper?.mapped
        if let address, let method = portMapper?.mappedBy {
            context.log(.info, "the gateway mapped \(address) to this node (\(method.rawValue))")
        } else {
            context.log(.info, "the gateway no longer maps a port to this node")
        }
        forwardedEndpointsChanged(&context)
    }

    /// The external addresses that the operator has configured, or that the gateway has mapped.
    var forwardedEndpoints: [SocketAddress] {
        guard let mapped = portMapper?.mapped, !advertised.contains(mapped) else {
            return advertised
        }
        return advertised + [mapped]
    }

    mutating func forwardedEndpointsChanged(_ context: inout StepContext) {
        updateRendezvous(&context)
        let results = context.run { paths.setAdvertised(forwardedEndpoints, &$0) }
        apply(results, &context)
        context.emit(.pathTimersDue)
    }

    /// Releases the port mapping, and saves and stops the DHT.
    mutating func stopPortMappingAndDHT(_ context: inout StepContext) {
        saveDHT(&context)
        let results = context.run { portMapper?.leave(&$0) }
        apply(results, &context)
        portMapper = nil
        dht = nil
    }
}
