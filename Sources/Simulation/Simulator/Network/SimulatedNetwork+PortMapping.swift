import MeshBase
import MeshNode
import NetAddress
import PathDiscovery

extension SimulatedMachine {
    /// The machine's own router has the first address of its network.
    var gatewayLink: GatewayLink? {
        guard case .v4(let first) = network.address else { return nil }
        return GatewayLink(
            gateway: .v4(first + 1), client: address.ip, interface: Self.mainInterface)
    }
}

/// Simulates a home router that supports NAT-PMP (RFC 6886), but neither PCP nor UPnP.
extension SimulatedNetwork {
    private static let natPMPPort: UInt16 = 5_351
    private static let unsupportedVersion: UInt16 = 1

    func execute(_ action: PortMappingAction, of machine: SimulatedMachine) {
        guard case .send(let request, let server) = action, server.port == Self.natPMPPort,
            !machine.routers.isEmpty, let response = try? respond(to: request, of: machine)
        else { return }
        simulation.after(.milliseconds(1), on: machine) {
            $0.step(machine, .gateway(.datagram(response, from: server)))
        }
    }

    private func respond(to request: [UInt8], of machine: SimulatedMachine) throws(DecodingFailure)
        -> [UInt8]
    {
        var reader = ByteReader(request)
        let (version, opcode) = (try reader.readByte(), try reader.readByte())
        var writer = ByteWriter()
        writer.write(raw: [0, opcode | 0x80])
        writer.write(version == 0 ? 0 : Self.unsupportedVersion)
        writer.write(UInt32((now - machine.routers[0].startedAt).components.seconds))
        guard version == 0 else { return writer.bytes }
        guard opcode != 0 else { return writer.bytes + machine.routers[0].address.bytes }

        _ = try reader.readUInt16()
        let inner = SocketAddress(ip: machine.address.ip, port: try reader.readUInt16())
        _ = try reader.readUInt16()
        let lifetime = try reader.readUInt32()
        writer.write(inner.port)
        writer.write(machine.gateway.routers[0].setForwarding(lifetime > 0, to: inner))
        writer.write(lifetime)
        return writer.bytes
    }
}
