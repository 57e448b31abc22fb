import Cryptography
import LinuxIO
import MeshBase
import Storage

/// A hash of what distinguishes this machine from one that boots a copy of its disk.
///
/// It is only evidence. A disk that was moved looks the same as a copy, so a different fingerprint
/// never replaces an identity.
package enum HardwareFingerprint {
    private static let identifierFiles = [
        "/etc/machine-id", "/sys/class/dmi/id/product_uuid",
        "/sys/firmware/devicetree/base/serial-number",
    ]

    /// Hashes the machine ID, the board's UUID or serial number, and the permanent MAC addresses.
    package static func current() -> Bytes32 {
        let interfaces = SystemFile.names(in: "/sys/class/net").map { "/sys/class/net/\($0)" }
        // Type 0 is NET_ADDR_PERM in the kernel's sysfs-class-net; virtual devices have no `device`.
        let permanent = interfaces.filter {
            SystemFile.linkTarget("\($0)/device") != nil
                && SystemFile.text("\($0)/addr_assign_type") == "0\n"
        }
        let parts =
            identifierFiles.map { SystemFile.text($0) ?? "" }
            + permanent.compactMap { SystemFile.text("\($0)/address") }.sorted()
        return sha256(Array(parts.joined(separator: "\n").utf8))
    }

    /// Stores `fingerprint` in the state directory, if there is room.
    ///
    /// - Returns: whether another fingerprint was stored there.
    @discardableResult
    package static func record(
        _ fingerprint: Bytes32 = current(), in directory: StateDirectory
    ) -> Bool {
        let file = AtomicFile(
            name: "hardware", kind: FileKind(tag: "EVhw", version: 1), limit: 64, in: directory)
        let stored = (try? file.load())?.payload
        guard stored != fingerprint.bytes else { return false }
        try? file.store(fingerprint.bytes)
        return stored != nil
    }
}
