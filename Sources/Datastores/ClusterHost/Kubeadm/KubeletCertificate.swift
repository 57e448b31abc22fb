import Glibc

/// The kubelet's client certificate, which lasts a year. A running kubelet rotates it. One that starts
/// after the expiry needs a bootstrap kubeconfig, which kubeadm has deleted, and exits
/// (`LoadClientConfig` in pkg/kubelet/certificate/bootstrap/bootstrap.go).
package enum KubeletCertificate {
    static var hasExpired: Bool {
        hasExpired(
            KubeadmFiles.kubeletCertificate, authority: KubeadmFiles.authority,
            at: UInt64(clamping: time(nil)))
    }

    /// Returns `false` if the CA has expired too. Then the clock is wrong, or no new certificate helps.
    ///
    /// - Parameter now: seconds since 1970.
    package static func hasExpired(_ file: String, authority: String, at now: UInt64) -> Bool {
        guard let end = certificateExpiry(in: file), end < now else { return false }
        return now < certificateExpiry(in: authority) ?? 0
    }
}
