import Glibc
import LinuxIO
import MeshBase

/// A link of a wide network, for kernels without netem: IPv4 packets that are routed into a TUN device
/// come back out of it later, in their order, or not at all.
///
/// Every start loses and delays the same packets of a flow, counted from its first, so that two
/// candidates meet the same luck.
struct LinkEmulator {
    let megabitsPerSecond: UInt64
    /// The longest wait in the bottleneck's queue; a packet that would wait longer is dropped. This and
    /// the next two are nanoseconds.
    let buffer: UInt64
    /// In each direction.
    let delay: UInt64
    /// The most that is added to the delay. Packets wait for those before them, as on WiFi.
    let jitter: UInt64
    let lossPerMillion: UInt64
    let seed: UInt64

    private struct Direction {
        var packets: ArraySlice<(due: UInt64, bytes: [UInt8])> = []
        /// When the bottleneck has sent all that it took.
        var idleAt: UInt64 = 0
        /// Small packets have their own, since only some candidates send probes between the others.
        var generators: [SeededGenerator]
    }

    /// Says "ready" and never returns.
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
                // Source and destination, in whose order the directions differ.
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
            // As a network card that moderates its interrupts.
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
