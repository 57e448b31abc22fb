import Cryptography
import NetAddress

extension TunnelConfigurationParser {
    /// The peers, merged as wg(8) does. A later section for the same peer overrides only the
    /// settings that it has, but always replaces the allowed IPs. A prefix belongs to the last peer
    /// that lists it.
    var mergedPeers: [TunnelPeerSettings] {
        var result: [TunnelPeerSettings] = []
        var places: [StaticPublicKey: Int] = [:]
        var owners: [IPPrefix: Int] = [:]
        for section in peers {
            guard let key = section.publicKey else { continue }
            let place = places[key] ?? result.count
            if place == result.count {
                places[key] = place
                result.append(TunnelPeerSettings(publicKey: key, allowedIPs: []))
            }
            if section.seen["presharedkey"] != nil {
                result[place].presharedKey = section.presharedKey
            }
            if let endpoint = section.endpoint { result[place].endpoint = endpoint }
            if section.seen["persistentkeepalive"] != nil {
                result[place].persistentKeepalive = section.persistentKeepalive
            }
            result[place].allowedIPs = section.allowedIPs
            for prefix in section.allowedIPs { owners[prefix] = place }
        }
        for place in result.indices {
            result[place].allowedIPs = result[place].allowedIPs.filter { prefix in
                // Keep the prefix once, even if it is listed twice.
                owners[prefix] == place && owners.removeValue(forKey: prefix) != nil
            }
        }
        return result
    }
}
