import ClusterModel
import Configuration
import LinuxIO
import Logging
import MeshBase
import NetAddress
import Storage
import Synchronization

/// The loopback ports that are exposed to the mesh, persisted in the state directory.
///
///     connection or datagram to a mesh address, from a peer or from this machine
///          |  ExposedPortLoop: one thread for all ports
///     127.0.0.1, or ::1 if the server listens only there
package final class PortExposure: Sendable {
    private let file: AtomicFile
    private let mailbox: Mailbox<ExposedPortLoop.Commands>
    private let service: ExposedPortLoop
    private let exposed: Mutex<[ExposedPort]>

    /// The maximum number of exposed ports; each uses four sockets.
    package static let limit = 64

    /// - Parameter device: the name of the mesh interface.
    /// - Parameter logger: receives a warning when a limit is reached.
    /// - Parameter warn: called if the saved ports cannot be read; the node then runs without them.
    package init(
        device: String, in directory: StateDirectory, logger: Logger, warn: (StorageError) -> Void
    ) throws(SystemCallError) {
        file = AtomicFile(
            name: "exposed", kind: FileKind(tag: "EVxp", version: 1), limit: 1_024, in: directory)
        var saved: [ExposedPort] = []
        do throws(StorageError) {
            saved = [ExposedPort](saved: try file.load()?.payload ?? [])
        } catch {
            warn(error)
        }
        exposed = Mutex(saved)
        mailbox = try Mailbox(empty: ExposedPortLoop.Commands())
        mailbox.post { [saved] in $0.ports = saved }
        service = try ExposedPortLoop(mailbox, device: device, logger)
        try service.loop.start(service, name: "evpn-ports").detach()
    }

    /// Sorted by transport and number.
    package var ports: [ExposedPort] { exposed.withLock { $0 } }

    /// The errors of ports that could not be opened.
    package var problems: [ServicePort: SystemCallError] { service.problems.withLock { $0 } }

    /// Exposes a port persistently. Replaces an entry for the same port, and keeps its connections.
    package func expose(_ port: ExposedPort) async throws(PortExposureError) {
        try change { ports throws(PortExposureError) in
            ports.removeAll { $0.port == port.port }
            guard ports.count < PortExposure.limit else { throw .tooMany }
            ports.append(port)
        }
        await mailbox.waitUntilApplied()
    }

    /// Stops exposing a port and closes its connections.
    package func remove(_ port: ServicePort) async throws(PortExposureError) {
        try change { ports throws(PortExposureError) in
            guard let index = ports.firstIndex(where: { $0.port == port }) else { throw .missing }
            ports.remove(at: index)
        }
        await mailbox.waitUntilApplied()
    }

    private func change(
        _ body: (inout [ExposedPort]) throws(PortExposureError) -> Void
    ) throws(PortExposureError) {
        try exposed.withLock { exposed throws(PortExposureError) in
            var ports = exposed
            try body(&ports)
            ports.sort {
                ($0.port.transport.rawValue, $0.port.number)
                    < ($1.port.transport.rawValue, $1.port.number)
            }
            do throws(StorageError) {
                try file.store(ports.saved)
            } catch {
                throw .storage(error)
            }
            exposed = ports
            mailbox.post { [ports] in $0.ports = ports }
        }
    }

    /// Replaces the mesh addresses to listen on.
    package func listen(ipv4: IPAddress?, ipv6: IPAddress) {
        mailbox.post { $0.addresses = [ipv4, ipv6].compactMap { $0 } }
    }

    package func stop() {
        mailbox.stop()
    }
}

/// Why a port could not be exposed or removed.
package enum PortExposureError: Error, Hashable, Sendable {
    /// ``PortExposure/limit`` is reached.
    case tooMany
    case missing
    case storage(StorageError)
}

/// The format of each record in the file `exposed`:
///
///     transport protocol (1), port (2), target port (2), flags (1: 1 = PROXY protocol)
extension [ExposedPort] {
    package var saved: [UInt8] {
        var writer = ByteWriter(capacity: 6 * count)
        for port in self {
            writer.write(port.port.transport.rawValue)
            writer.write(port.port.number)
            writer.write(port.target)
            writer.write(UInt8(port.usesProxyProtocol ? 1 : 0))
        }
        return writer.bytes
    }

    /// Stops at the first record that cannot be decoded.
    package init(saved bytes: [UInt8]) {
        self = []
        var reader = ByteReader(bytes)
        while let code = try? reader.readByte(), let number = try? reader.readUInt16(),
            let target = try? reader.readUInt16(), let flags = try? reader.readByte(),
            let transport = ServicePort.Transport(rawValue: code)
        {
            var port = ExposedPort(
                ServicePort(transport: transport, number: number), target: target)
            port.usesProxyProtocol = flags & 1 != 0
            append(port)
        }
    }
}
