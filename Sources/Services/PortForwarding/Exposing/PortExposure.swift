import ClusterPlan
import Configuration
import LinuxIO
import Logging
import MeshBase
import NetAddress
import Storage
import Synchronization

/// The ports of this machine's loopback that members reach, kept in the state directory.
///
///     connection or datagram to a mesh address, from a member or from this machine itself
///          |  ExposedPortLoop: one thread for all
///     127.0.0.1, or ::1 where only that is listened on
package final class PortExposure: Sendable {
    private let file: AtomicFile
    private let mailbox: ExposedPortMailbox
    private let exposed: Mutex<[ExposedPort]>

    /// As many as a machine exposes at most: each takes four sockets.
    package static let limit = 64

    /// - Parameters:
    ///   - device: the mesh's.
    ///   - logger: receives a warning when a limit is reached.
    ///   - warn: called when the saved ports cannot be read; the node does without them.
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
        mailbox = try ExposedPortMailbox()
        mailbox.post { [saved] in $0.ports = saved }
        let loop = try ExposedPortLoop(mailbox, device: device, logger)
        try WorkerThread(name: "evpn-ports") { loop.run() }.detach()
    }

    /// By transport and number.
    package var ports: [ExposedPort] { exposed.withLock { $0 } }

    /// Why members do not reach a port, where that is so.
    package var problems: [ServicePort: SystemCallError] { mailbox.problems }

    /// Exposes a port, also after the next start of the node. One with the same number is replaced;
    /// its connections go on.
    package func expose(_ port: ExposedPort) async throws(PortExposureProblem) {
        try change { ports throws(PortExposureProblem) in
            ports.removeAll { $0.port == port.port }
            guard ports.count < PortExposure.limit else { throw .tooMany }
            ports.append(port)
        }
        await mailbox.settle()
    }

    /// Exposes a port no more, and ends its connections.
    package func remove(_ port: ServicePort) async throws(PortExposureProblem) {
        try change { ports throws(PortExposureProblem) in
            guard let index = ports.firstIndex(where: { $0.port == port }) else { throw .missing }
            ports.remove(at: index)
        }
        await mailbox.settle()
    }

    private func change(
        _ body: (inout [ExposedPort]) throws(PortExposureProblem) -> Void
    ) throws(PortExposureProblem) {
        try exposed.withLock { exposed throws(PortExposureProblem) in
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

    /// Replaces the addresses at which members reach this machine.
    package func listen(ipv4: IPAddress?, ipv6: IPAddress) {
        mailbox.post { $0.addresses = [ipv4, ipv6].compactMap { $0 } }
    }

    package func stop() {
        mailbox.post { $0.isStopping = true }
    }
}

/// Why a port is not exposed, or not removed.
package enum PortExposureProblem: Error, Hashable, Sendable {
    /// ``PortExposure/limit`` are.
    case tooMany
    case missing
    case storage(StorageError)
}

/// In the file `exposed`:
///
///     each    transport protocol (1), port (2), port of the program (2), flags (1: 1 announces clients)
extension [ExposedPort] {
    package var saved: [UInt8] {
        var writer = ByteWriter(capacity: 6 * count)
        for port in self {
            writer.write(port.port.transport.rawValue)
            writer.write(port.port.number)
            writer.write(port.target)
            writer.write(UInt8(port.announcesClients ? 1 : 0))
        }
        return writer.bytes
    }

    /// Ends before what it cannot read.
    package init(saved bytes: [UInt8]) {
        self = []
        var reader = ByteReader(bytes)
        while let code = try? reader.readByte(), let number = try? reader.readUInt16(),
            let target = try? reader.readUInt16(), let flags = try? reader.readByte(),
            let transport = ServicePort.Transport(rawValue: code)
        {
            var port = ExposedPort(
                ServicePort(transport: transport, number: number), target: target)
            port.announcesClients = flags & 1 != 0
            append(port)
        }
    }
}
