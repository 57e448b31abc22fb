import Cryptography
import MeshBase

/// The keys that `wg set` changes in a running tunnel. All other settings come from the tunnel's
/// file.
package struct TunnelKeyChange: Sendable {
    /// `nil` keeps the key. 32 zero bytes remove it, as in ``TunnelConfiguration/privateKey``.
    package private(set) var privateKey: StaticPrivateKey?
    /// By peer. A value of `nil` removes the key.
    package private(set) var presharedKeys: [StaticPublicKey: SecretBytes?] = [:]

    /// Parses a `set=1` request of WireGuard's cross-platform interface.
    ///
    /// - Returns: `nil` if it would change anything but the keys of this tunnel and of `peers`.
    package init?(parsing request: String, peers: [StaticPublicKey]) {
        var peer: StaticPublicKey?
        for line in request.split(separator: "\n").dropFirst() {
            let parts = line.split(separator: "=", maxSplits: 1)
            guard parts.count == 2, let key = Bytes32(hex: parts[1]) else { return nil }
            switch (parts[0], peer) {
            case ("private_key", nil): privateKey = StaticPrivateKey(SecretBytes(key))
            case ("public_key", _):
                peer = StaticPublicKey(key)
                guard peers.contains(StaticPublicKey(key)) else { return nil }
            case ("preshared_key", let peer?):
                presharedKeys.updateValue(key == .zero ? nil : SecretBytes(key), forKey: peer)
            default: return nil
            }
        }
    }
}
