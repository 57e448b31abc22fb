import Configuration
import Cryptography
import DataPlane
import MeshBase
import NetAddress

/// A snapshot of a tunnel in the format of WireGuard's cross-platform interface
/// (<https://www.wireguard.com/xplatform/>, "Configuration Protocol").
struct TunnelDescription: Sendable {
    struct Peer: Sendable {
        var settings: TunnelPeerSettings
        var endpoint: SocketAddress?
        var lastHandshake: WallTime?
        var traffic: PeerTraffic
    }

    /// `nil` while the tunnel has no key.
    var privateKey: StaticPrivateKey?
    var listenPort: UInt16
    var firewallMark: UInt32
    var peers: [Peer]

    /// Returns the response to `get=1`. It contains the private and preshared keys, so the caller
    /// must zero it.
    func encoded() -> [UInt8] {
        var text: [UInt8] = []
        // Reallocation would leave copies of the keys in memory.
        text.reserveCapacity(
            peers.reduce(256) { $0 + 640 + $1.settings.allowedIPs.count * 64 })
        if let privateKey { text.add("private_key", privateKey.secret) }
        text.add("listen_port", "\(listenPort)")
        if firewallMark != 0 { text.add("fwmark", "\(firewallMark)") }
        for peer in peers { peer.encode(into: &text) }
        text.add("errno", "0")
        text.append(10)
        return text
    }
}

extension TunnelDescription.Peer {
    fileprivate func encode(into text: inout [UInt8]) {
        text.add("public_key", settings.publicKey.bytes.bytes.hex)
        if let key = settings.presharedKey { text.add("preshared_key", key) }
        text.add("protocol_version", "1")
        if let endpoint { text.add("endpoint", "\(endpoint)") }
        text.add("last_handshake_time_sec", "\(lastHandshake?.seconds ?? 0)")
        text.add("last_handshake_time_nsec", "\(lastHandshake?.nanoseconds ?? 0)")
        text.add("tx_bytes", "\(traffic.sentBytes)")
        text.add("rx_bytes", "\(traffic.receivedBytes)")
        let interval = settings.persistentKeepalive?.components.seconds ?? 0
        text.add("persistent_keepalive_interval", "\(interval)")
        for prefix in settings.allowedIPs { text.add("allowed_ip", "\(prefix)") }
    }
}

extension [UInt8] {
    fileprivate mutating func add(_ name: String, _ value: String) {
        append(contentsOf: "\(name)=\(value)\n".utf8)
    }

    /// Appends a key in hexadecimal digits.
    fileprivate mutating func add(_ name: String, _ key: SecretBytes) {
        append(contentsOf: "\(name)=".utf8)
        key.withBytes { bytes in
            for index in 0..<SecretBytes.count {
                for digit in [bytes[index] >> 4, bytes[index] & 15] {
                    append(digit < 10 ? 48 + digit : 87 + digit)
                }
            }
        }
        append(10)
    }
}

extension Now {
    /// Returns the wall-clock time of an earlier instant, assuming that the clock has not been set
    /// since.
    func wallTime(of instant: BootInstant) -> WallTime {
        let age = max(0, (boot - instant).clampedNanoseconds)
        let (seconds, rest) = age.quotientAndRemainder(dividingBy: 1_000_000_000)
        let nanoseconds = Int64(wall.nanoseconds) - rest
        return nanoseconds < 0
            ? WallTime(
                seconds: wall.seconds - seconds - 1,
                nanoseconds: UInt32(nanoseconds + 1_000_000_000))
            : WallTime(seconds: wall.seconds - seconds, nanoseconds: UInt32(nanoseconds))
    }
}
