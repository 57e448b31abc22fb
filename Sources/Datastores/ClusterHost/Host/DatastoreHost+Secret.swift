import ClusterModel
import Cryptography
import MeshBase
import NetAddress

/// The servers' rotated secret. It is sealed together with the cluster's CA hash.
extension DatastoreHost {
    /// Adopts a rotated secret, and seals it to each recipient.
    func shareSecret(with recipients: [SecretRecipient]) {
        guard let record = try? loadRecord(), record.phase == .server else { return }
        followSecretRotation()
        guard let secret = driver.rotatedSecret else { return }
        var bytes = record.cluster.caHash.bytes + secret
        defer { zeroize(&bytes) }
        for recipient in recipients {
            guard let sealed = SealedBox.seal(bytes, to: recipient.key) else { continue }
            report(.secretSealed(sealed, for: recipient.node))
        }
    }

    /// Considers a secret that another server sealed to this machine.
    func acceptSecret(_ sealed: [UInt8]) {
        guard let record = try? loadRecord(), record.phase == .server,
            var bytes = SealedBox.open(sealed, with: settings.privateKey)
        else { return }
        defer { zeroize(&bytes) }
        let cluster = record.cluster.caHash.bytes
        guard bytes.starts(with: cluster) else { return }
        followSecretRotation(received: Array(bytes.dropFirst(cluster.count)))
    }

    func followSecretRotation(received: [UInt8]? = nil, isStarting: Bool = false) {
        attend(to: .serverToken) { () throws(HostFailure) in
            guard try driver.followSecretRotation(received: received, isStarting: isStarting)
            else { return }
            log("adopted the rotated server token; restart \(driver.name) on each server in turn")
        }
    }

    func followCARotation(_ record: HostRecord, servers: [IPAddress]) {
        attend(to: .joinToken) { () throws(HostFailure) in
            try driver.followCARotation(record, servers: servers)
        }
    }
}
