import Cryptography
import DataPlane
import Operations
import ProcessSupport

/// Selects the libraries that encrypt this process's packets. Call it before any session is
/// created.
@discardableResult
package func choosePacketCiphers(
    _ library: CipherLibrary?, allowsAES: Bool = true
) throws(CommandFailure) -> [CipherSpeed] {
    do throws(MissingCipherLibrary) {
        return try CipherSelection.make(library, allowsAES: allowsAES)
    } catch {
        throw .usageError(
            "--packet-cipher", "\(error.library.rawValue) is not available on this machine",
            fix: error.library == .ipsecMB
                ? "install it (Intel and AMD processors only; Debian: libipsec-mb1), or use auto"
                : "use auto")
    }
}

extension PacketCipherModel {
    package init(_ speed: CipherSpeed) {
        self.init(
            speed.suite, by: speed.library, sealNs: Int(speed.sealing / .nanoseconds(1)),
            openNs: Int(speed.opening / .nanoseconds(1)))
    }
}
