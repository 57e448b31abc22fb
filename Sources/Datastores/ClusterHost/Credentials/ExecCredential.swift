import JSONCoding
import FoundationEssentials

/// What a credential plugin prints for kubectl and other programs that use client-go.
package enum ExecCredential {
    package static let apiVersion: JSONValue = "client.authentication.k8s.io/v1"

    /// - Parameter renewal: when the client runs the plugin again, in seconds since 1970 on the
    ///   client's clock. Without it, the client does so only after a request has failed.
    package static func object(certificate: String, key: String, renewal: Int) -> JSONValue {
        let timestamp = Date(timeIntervalSince1970: Double(renewal)).formatted(.iso8601)
        return [
            "apiVersion": apiVersion, "kind": "ExecCredential",
            "status": [
                "clientCertificateData": .string(certificate), "clientKeyData": .string(key),
                "expirationTimestamp": .string(timestamp),
            ],
        ]
    }

    /// How long after its issue a client should stop using a certificate, in seconds.
    ///
    /// It follows from the length of the validity period, so the client's clock does not matter. The
    /// last sixth is a margin for servers whose clocks differ.
    package static func usableSeconds(ofCertificate pem: String) -> Int {
        var lifetime = KubernetesCertificate.lifetimeSeconds
        // The signer may grant less than was requested, and backdates the start by five minutes.
        if let parsed = (try? certificateDER(pem)).flatMap({ Certificate(der: $0) }),
            let start = parsed.start, let end = parsed.expiry
        {
            lifetime = min(lifetime, end - start - 300)
        }
        return max(lifetime, 0) * 5 / 6
    }
}
