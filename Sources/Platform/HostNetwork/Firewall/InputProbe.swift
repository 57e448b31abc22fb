import ClusterModel
import Glibc
import LinuxIO
import NetAddress

/// Finds out what the machine's firewall does with packets that members send here, without any member:
///
///     first packet of a connection, from an address that nobody has
///          |  written into the mesh's device, as if a tunnel had brought it
///     firewall
///          |
///     raw socket: what arrives here is accepted, also where no program listens
package final class InputProbe: Sendable {
    private let device: TunDevice

    /// Milliseconds that a packet may take from the device to the socket. A busy machine may lose one.
    private static let waits = [50, 150, 300, 500]

    package init(_ device: TunDevice) {
        self.device = device
    }

    /// The ports at which nothing arrives; `nil` when this process may not find out.
    ///
    /// - Parameters:
    ///   - own: this machine's IPv4 address in the mesh.
    ///   - source: another one that no machine has.
    package func dropped(
        _ ports: [ServicePort], at own: IPAddress, from source: IPAddress
    ) async -> [ServicePort]? {
        var sockets: [ServicePort.Transport: AcceptedPacketCapture] = [:]
        for transport in Set(ports.map(\.transport)) {
            sockets[transport] = try? AcceptedPacketCapture(
                of: transport.rawValue, to: own, from: source)
            guard sockets[transport] != nil else { return nil }
        }
        var missing = ports
        for wait in InputProbe.waits where !missing.isEmpty {
            // Another port each time, so that connection tracking knows none of them.
            let probe = ProbePacket(
                source: source, destination: own, sourcePort: .random(in: 49_152...65_535),
                sequence: .random(in: 0...UInt32.max))
            for port in missing { write(probe.opening(port)) }
            guard (try? await Task.sleep(for: .milliseconds(wait))) != nil else { return nil }
            for (transport, socket) in sockets {
                while let packet = socket.next() {
                    guard let number = ProbePacket.destinationPort(of: packet) else { continue }
                    missing.removeAll { $0 == ServicePort(transport: transport, number: number) }
                }
            }
            for port in ports { if let end = probe.closing(port) { write(end) } }
        }
        return missing
    }

    private func write(_ packet: [UInt8]) {
        var bytes = [UInt8](repeating: 0, count: TunDevice.headerCount) + packet
        bytes.withUnsafeMutableBytes { buffer in
            var vector = iovec(iov_base: buffer.baseAddress, iov_len: buffer.count)
            _ = device.queue.write(&vector, count: 1)
        }
    }
}
