import Glibc
import LinuxIO
import MeshBase

/// Emulates a WAN link on kernels without netem. IPv4 packets routed into a TUN interface are
/// either dropped or written back later, in order.
///
/// Loss and jitter are seeded, so each run drops and delays the same packets of a flow for every
/// candidate.
struct LinkEmulator {
    let megabitsPerSecond: UInt64
    /// The maximum queueing delay at the bottleneck, beyond which packets are dropped. This and the
    /// next two are in nanoseconds.
    let buffer: UInt64
    /// The one-way delay.
    let delay: UInt64
    /// The maximum extra delay. Packets stay in order, as on Wi-Fi.
    let jitter: UInt64
    let lossPerMillion: UInt64
    let seed: UInt64

    private struct Direction {
        var packets: ArraySlice<(due: UInt64, bytes: [UInt8])> = []
        /// When the bottleneck's queue will be empty.
        var idleAt: UInt64 = 0
        /// Small packets use a separate generator, since only some candidates send probes.
        var generators: [SeededGenerator]
    }

    /// Prints "ready" and never returns.
    func run(device name: String) throws {
        let device = try TunDevice(name: name)
        var directions = (0..<UInt64(2)).map { direction in
            Direction(
                generators: (0..<2).map { SeededGenerator(seed: seed * 4 + direction * 2 + $0) })
        }
        var bytes = [UInt8](repeating: 0, count: 1 << 17)
        print("ready")
        fflush(nil)
        while true {
            while case let count = read(device.descriptor, &bytes, bytes.count), count > 0 {
                // The order of the source and destination addresses identifies the direction.
                let addresses = bytes.dropFirst(TunDevice.headerCount + 12).prefix(8)
                let isForward = addresses.prefix(4).lexicographicallyPrecedes(addresses.suffix(4))
                enqueue(Array(bytes[..<count]), in: &directions[isForward ? 0 : 1])
            }
            let now = SystemClock.bootNanoseconds()
            for index in directions.indices {
                while let packet = directions[index].packets.first, packet.due <= now {
                    _ = write(device.descriptor, packet.bytes, packet.bytes.count)
                    directions[index].packets.removeFirst()
                }
            }
            // Mimics a network card's interrupt moderation.
            usleep(200)
        }
    }

    private func enqueue(_ bytes: [UInt8], in direction: inout Direction) {
        let now = SystemClock.bootNanoseconds()
        let size = UInt64(bytes.count - TunDevice.headerCount)
        let luck = direction.generators[size > 1_000 ? 0 : 1].next()
        guard luck % 1_000_000 >= lossPerMillion, direction.idleAt <= now + buffer else { return }
        direction.idleAt = max(direction.idleAt, now) + size * 8_000 / megabitsPerSecond
        direction.packets.append((direction.idleAt + delay + (luck >> 32) % (jitter + 1), bytes))
    }
}
